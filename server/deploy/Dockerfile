# The key-value server. docs/operate/kubernetes.md says how to build and use this image.
FROM rust:1.100-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --release --locked -p quorate-server

FROM debian:bookworm-slim
# `quorate-pod` asks the other pods with curl, and makes its certificate with OpenSSL.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends curl openssl \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -m 700 -o 10001 -g 10001 /var/lib/quorate
COPY --from=build /source/target/release/quorate /usr/local/bin/quorate
COPY server/deploy/quorate-certify /usr/local/bin/quorate-certify
COPY server/deploy/quorate-pod /usr/local/bin/quorate-pod
USER 10001:10001
ENV QUORATE_DATA=/var/lib/quorate
VOLUME /var/lib/quorate
EXPOSE 6379 7000 9379 26379
ENTRYPOINT ["quorate"]
CMD ["serve"]
