"""The rules of a VolumeBackupPolicy: schedule, selection of volumes, retention and drills. Pure functions."""
