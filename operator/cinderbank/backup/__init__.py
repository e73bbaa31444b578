"""One backup: what it observes (`reconcile`), the rules that choose its next step, and the steps."""
