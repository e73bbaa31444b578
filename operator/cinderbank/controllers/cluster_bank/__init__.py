"""The reconciler of ClusterBackupBanks, and the defaults that they give to the objects of teams."""
