skip 'make bench' 'It needs an optimised build and an idle machine.'
