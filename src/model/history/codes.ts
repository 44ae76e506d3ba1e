/** The rows of the health code table about a restored cluster. */

export const restoreCodes = {
  TAKEOVER_PENDING: {
    meaning:
      'The cluster was restored, and may be a trial. So the alerts, the archive, the address or the jobs of the original are suspended.',
    check: '`holdfast takeover` lists what is suspended, and changes nothing.',
    act: 'If this cluster replaces the original, stop the original and run `holdfast takeover --yes`. A trial needs no action.',
    verify: 'The code clears.',
    undo: 'Stop this cluster, and run `holdfast takeover --yes --force` on the original, which takes its archive back.',
    page: 'takeover.md',
  },
} as const
