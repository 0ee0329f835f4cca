# The program `hare-outbox`, and nothing else:
#
#   docker build --file Containerfile --tag hare-outbox .
#   docker run --rm --env DATABASE_URL hare-outbox status
FROM rust:1.100-slim-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --locked --release --package hare-seaorm --no-default-features --features cli --bin hare-outbox

FROM debian:bookworm-slim
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates && rm -rf /var/lib/apt/lists/*
COPY --from=build /source/target/release/hare-outbox /usr/local/bin/
USER nobody
ENTRYPOINT ["hare-outbox"]
