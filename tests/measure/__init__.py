"""`make measure-tests`: chooses the test files of `make test` by their CPU time and coverage."""
