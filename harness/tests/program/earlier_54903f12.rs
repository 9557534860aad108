//! Tests that what release 54903f12 stored still opens, and that its wrong figures are corrected or marked.
