//! Short runs of the simulations. The stage `sim` runs many more seeds, and the planted bugs.

mod cluster;
mod formation_finishes;
mod formation_never_forks;
mod formation_stalls;
mod worn_cards;
