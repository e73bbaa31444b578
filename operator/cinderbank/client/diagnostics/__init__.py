"""The checks of `cinderbank doctor`, the logs of an object, and the support bundle."""
