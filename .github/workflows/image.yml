# Builds the container image and checks that it serves. It pushes nothing.
name: Container image

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: docker build -f deploy/Dockerfile -t kvorum .
      - name: Check the version
        run: test "$(docker run --rm kvorum --version)" = "$(jq -r .version package.json)"
      - name: Start a server and write a key
        run: |
          docker run --detach --name kvorum --env KVORUM_BIND=127.0.0.1 kvorum
          timeout 60 sh -c 'until docker logs kvorum 2>&1 | grep -q "ready on"; do sleep 1; done'
          test "$(docker exec kvorum bin/kvorum cli SET greeting hello)" = OK
      - name: Replace Redis
        run: |
          docker build -f deploy/Dockerfile --target redis -t kvorum:redis .
          docker run --detach --name redis --volume "$RUNNER_TEMP/redis:/data" kvorum:redis --appendonly yes
          timeout 60 sh -c 'until docker exec redis redis-cli -e SET greeting hello; do sleep 1; done'
      - name: Show the server's log
        if: failure()
        run: docker logs kvorum
