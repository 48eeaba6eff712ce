skip 'make sim' 'It builds the simulation. `make test` runs 200 of its seeds.'
