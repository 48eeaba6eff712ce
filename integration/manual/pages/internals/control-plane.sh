skip 'sequenceDiagram' 'They are diagrams.'
