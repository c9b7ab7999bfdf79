//! Tests of the simulation's own checkers, clients and fault plans.

mod linearizer;
mod mail_facts;
mod nemesis;
mod session_view;
mod wire;
