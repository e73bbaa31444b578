"""`cinderbank bank VERB`: inspects and maintains a bank without Kubernetes and OpenStack. Each verb has a file."""
