# topicfs, a shell and the public CA certificates: docs/install.md
#
#   packaging/build tar.gz && docker build -f packaging/Dockerfile -t topicfs target/packages
#
# packaging/image tries these instructions without Docker.
FROM debian:stable-slim AS certificates
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates

FROM busybox:stable
# busybox has no certificates, so topicfs would trust no bucket, broker or registry with TLS.
COPY --from=certificates /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=certificates /usr/share/doc/ca-certificates/copyright /ca-certificates.copyright
ADD topicfs-*-linux.tar.gz /tmp/
RUN mv /tmp/topicfs-*/usr/bin/topicfs /bin/topicfs && cd /tmp/topicfs-*/usr/share/doc/topicfs \
    && mv copyright licences.txt LICENSE-* / && cd / && rm -r /tmp/topicfs-*
# Measurements are kept for the life of the container, by any user.
ENV XDG_CACHE_HOME=/tmp
CMD ["sh"]
