version: v2
lint:
  use: [STANDARD]
  ignore: [google]
  ignore_only:
    # The calls that steer a rollout share their messages, and so do those that change parameters.
    RPC_REQUEST_RESPONSE_UNIQUE:
      - meridian/control/v1/parameters.proto
      - meridian/control/v1/rollout.proto
    RPC_REQUEST_STANDARD_NAME: [meridian/control/v1/rollout.proto]
    RPC_RESPONSE_STANDARD_NAME: [meridian/control/v1/parameters.proto, meridian/control/v1/rollout.proto]
breaking:
  use: [PACKAGE]
