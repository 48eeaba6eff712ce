skip 'make sim' 'It builds the simulation. The suite `sim` runs 200 of its seeds.'
