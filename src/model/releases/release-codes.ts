/** The rows of the health code table about releases. */

export const releaseCodes = {
  RELEASE_PENDING: {
    meaning:
      'A machine has installed a release that it does not run yet, because installing restarts nothing. This is a notice: it does not change the verdict.',
    check:
      '`holdfast upgrade` lists the releases of each machine. If one has gone back, `journalctl -u holdfast-server` there says why.',
    act: 'Install the release on every machine, and run `holdfast upgrade --roll`.',
    verify: 'The notice clears.',
    undo: '`holdfast upgrade --roll --to RELEASE` goes back, as long as that release can run the active cluster version.',
    page: 'upgrade.md#a-rolling-upgrade',
  },
} as const
