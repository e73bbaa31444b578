"""The five steps that plan and start every restore, for the CLI and the web UI. planner.py lists them."""
