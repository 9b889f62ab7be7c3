"""What every other floor needs, and what needs no model: errors, files, and the way to the murmur command."""
