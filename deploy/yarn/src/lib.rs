//! Submits applications to YARN and negotiates their containers.
