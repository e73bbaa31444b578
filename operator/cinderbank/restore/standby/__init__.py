"""A restore that updates or takes the volume of a VolumeStandby. controllers/standby/ is the other side."""
