"""`cinderbank restore`: its options, the output of each restore mode, and the confirmation."""
