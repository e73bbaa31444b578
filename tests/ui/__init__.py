"""What the tests of `cinderbank ui` share: sample objects, the command as a process, and a browser."""
