skip 'make fuzz' 'It builds the fuzz targets. The suite `fuzz` runs them for 5 s each.'
