"""The measurements of `scripts/bench workflows --measure`: what must not grow with a workflow or with the database."""
