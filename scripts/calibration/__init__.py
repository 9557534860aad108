"""The parts of scripts/calibrate: `planted` and `real` define the cases, and `table` compares their readings with the truth."""
