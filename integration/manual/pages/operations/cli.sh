run 'thalweg list'
prints FINISHED
