"""Reconciles VolumeStandbys. restore/standby/ has the side of the VolumeRestores, which write the volumes."""
