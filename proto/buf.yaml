version: v2
lint:
  use: [STANDARD]
  ignore: [google]
  ignore_only:
    # ShardService has calls of ReplicaService, with the same messages.
    RPC_REQUEST_RESPONSE_UNIQUE: [meridian/data/v1/data.proto, meridian/region/v1/shard.proto]
breaking:
  use: [PACKAGE]
