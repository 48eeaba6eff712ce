# needs: yarn

run 'thalweg doctor'
prints 'ok +control port'
