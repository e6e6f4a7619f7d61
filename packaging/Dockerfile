# topicfs and a shell, to be started next to a broker: docs/kubernetes.md
#
#   packaging/build tar.gz && docker build -f packaging/Dockerfile -t topicfs target/packages
FROM busybox:stable
ADD topicfs-*-linux.tar.gz /tmp/
RUN mv /tmp/topicfs-*/usr/bin/topicfs /bin/topicfs && cd /tmp/topicfs-*/usr/share/doc/topicfs \
    && mv copyright licences.txt LICENSE-* / && cd / && rm -r /tmp/topicfs-*
# Measurements are kept for the life of the container, by any user.
ENV XDG_CACHE_HOME=/tmp
CMD ["sh"]
