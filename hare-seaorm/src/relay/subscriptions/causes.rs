//! The options of a subscription for the events that its handler writes.
