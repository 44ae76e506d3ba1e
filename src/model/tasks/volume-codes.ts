/** The rows of the health code table about volumes. */

export const volumeCodes = {
  VOLUME_STALLED: {
    meaning:
      'An attached volume has made no progress for a minute in which the cluster had a leader. Its gateway is silent, or cannot store or read its data. A guest or mount on it hangs or gets errors. Flushed writes are safe.',
    check:
      '`holdfast volume ls` shows each client, and when it was last seen. On its machine, read `journalctl -u holdfast-volumes -u holdfast-nbd`.',
    act: 'Follow the message. Start the gateway or its machine again, or remove the cause that the message names. If the machine is lost, attach the volume on another. If the volume is no longer in use, run `holdfast volume release NAME`.',
    verify: 'The code clears within seconds.',
    undo: 'A release or an attach elsewhere cannot be undone: the old user gets I/O errors, and must be restarted.',
    page: 'recover.md#a-stalled-volume',
  },
  VOLUME_ABANDONED: {
    meaning:
      'A volume is marked as attached to a silent client that has probably ended: a reader such as an export, a drill, or a client from before a restore. This is a notice: it does not change the verdict.',
    check: '`holdfast volume info NAME` shows the client.',
    act: 'Stop any guest or mount that still has the volume. Then run `holdfast volume release NAME`.',
    verify: 'The notice clears.',
    undo: 'Attach the volume again.',
    page: 'recover.md#a-stalled-volume',
  },
} as const
