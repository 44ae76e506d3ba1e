/** The health codes about space and the claims on it (../health-codes.ts). */

export const spaceCodes = {
  BACKUP_GIVEN_UP: {
    meaning:
      'The cluster needed space, and reclaimed data that was deleted or overwritten after the newest metadata backup. A restore of that backup would lose those objects and volumes. Live data is not affected. This is a notice: it does not change the verdict.',
    check: 'The `backup` line of `holdfast status` says when the data was given up.',
    act: 'Take a new backup with `holdfast backup`. If the notice returns, back up more often or add disks.',
    verify: 'The notice clears.',
    undo: 'Not possible: the data is gone.',
    page: 'backup.md#what-a-backup-keeps',
  },
} as const
