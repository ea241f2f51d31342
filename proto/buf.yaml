version: v2
lint:
  use: [STANDARD]
  ignore: [google]
  ignore_only:
    # ShardService has calls of ReplicaService, with the same messages.
    # The calls that steer a rollout share their messages, and so do those that change parameters.
    RPC_REQUEST_RESPONSE_UNIQUE:
      - meridian/data/v1/data.proto
      - meridian/region/v1/shard.proto
      - meridian/control/v1/parameters.proto
      - meridian/control/v1/rollout.proto
    RPC_REQUEST_STANDARD_NAME: [meridian/control/v1/rollout.proto]
    RPC_RESPONSE_STANDARD_NAME: [meridian/control/v1/parameters.proto, meridian/control/v1/rollout.proto]
breaking:
  use: [PACKAGE]
