//! Hadoop's configuration, RPC, tokens and Kerberos.
