skip 'make fuzz' 'It builds the fuzz targets. `make test` ends with `make fuzz TIME=5`.'
