/** The rows of the health code table about the public URL. */

export const endpointCodes = {
  ADDRESS_SUSPENDED: {
    meaning:
      'The cluster was restored on other machines or from the archive. It does not use the address and the public URL of the original, which may still run. This is a notice: it does not change the verdict.',
    check: '`holdfast address show` prints the setting of the original.',
    act: 'If this cluster replaces the original, stop the original and run `holdfast takeover --yes`. Otherwise run `holdfast address rm` on this cluster.',
    verify: '`holdfast address show` no longer says `suspended`.',
    undo: '`holdfast address rm`.',
    page: 'public-url.md#after-a-restore',
  },
} as const
