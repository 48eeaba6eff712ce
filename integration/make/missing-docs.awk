# Filters rustdoc's output, and fails if a public module, type or function has no doc comment.
# The `missing_docs` lint cannot exempt fields, variants and constants, whose names usually say it all.
/missing documentation for (a struct field|a variant|a constant|an associated constant)/ { next }
# Code generated from Hadoop's .proto files.
/src\/proto(\/[a-z]+)?\.rs:.*missing documentation/ { next }
/generated [0-9]+ warnings?/ { next }
/missing documentation/ { failed = 1 }
{ print }
END { exit failed }
