"""The rules of a VolumeStandby, without any I/O. Start with state.py. controllers/standby/ runs them."""
