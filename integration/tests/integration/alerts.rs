//! Tests the notices of schedules with real JobManagers, web servers, mail servers and programs. Every
//! target, even one that must be refused, is a server that the test has started on loopback.

mod rig;
mod command;
mod mail;
mod webhook;
