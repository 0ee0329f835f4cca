//! The causes of the events that handlers write, and loops.
