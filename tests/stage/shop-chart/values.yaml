replicas: 1         # of the database. Each is a server of its own.
version: "1"        # a label, which changes with an upgrade
bankID: ""          # if set, the policy fills each new claim, or gives it an empty volume if this bank has no backup
image: ""
machinePaths: []    # the Pods run the programs of the node
