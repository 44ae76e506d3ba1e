services:
  holdfast:
    build: { context: .., dockerfile: deploy/Dockerfile }
    restart: unless-stopped
    ports: ['7480:7480', '7490:7490']
    # For an archive in a directory, add '/mnt/backup:/backup:rslave'. User 1000 must own the archive's folder below it.
    volumes: ['data:/data']
    environment: { HOLDFAST_ROOT_ACCESS_KEY: admin, HOLDFAST_ROOT_SECRET_KEY: '${SECRET:?}', HOLDFAST_BUCKETS: photos, HOLDFAST_S3_TLS: 'off' }
volumes:
  data:
