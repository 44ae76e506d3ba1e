/** The rows of the health code table about failed and failing disks. */

const replaceWorking =
  'mount a new drive at another path, run `sudo chown holdfast: NEW_PATH` there, and then `holdfast disk replace DISK --with NEW_PATH`. Without a free bay, run `holdfast disk remove DISK`, and later `holdfast disk add MACHINE:PATH`. Leave the old drive in until `holdfast disk ls` no longer lists it.'

export const diskHealthCodes = {
  DISK_FAILED: {
    meaning:
      'A disk failed a write or a sync, hangs, or cannot be opened. Its replicas are treated as lost and rebuilt on other disks.',
    check: 'The message gives the machine, the path, the serial number and the reason. Check `dmesg` on that machine.',
    act: 'If the cause was a cable or a missing mount, mount the disk again and run `holdfast disk activate DISK`. If the drive is dead, run `sudo umount --lazy PATH` on its machine, mount a new, empty drive there, update `/etc/fstab`, run `sudo chown holdfast: PATH`, and then `holdfast disk replace DISK`. To go on without it, run `holdfast disk remove DISK`. Keep the old drive until the cluster is healthy, because it may hold the only copy. Without `holdfast server`, restart the node instead.',
    verify: '`holdfast disk ls` shows every disk as ok, and the code clears.',
    undo: 'Mount the old drive at another path, and run `holdfast disk add MACHINE:PATH`. Its intact replicas count again.',
    page: 'disks.md#disk-failures',
  },
  DISK_READ_ONLY: {
    meaning: 'The filesystem of a disk rejects writes. The disk still serves reads.',
    check: 'Check `dmesg` on the machine, and whether the filesystem is full or was remounted read-only.',
    act: 'Do not restart the server yet, because a read-only disk cannot be opened. If you can make the filesystem writable, do so and run `holdfast disk activate DISK`. Otherwise run `holdfast disk remove DISK`, which moves its data first. When `holdfast disk ls` no longer lists it, check the filesystem or change the drive, and run `holdfast disk add MACHINE:PATH`. Without `holdfast server`, repair the filesystem and restart the node.',
    verify: '`holdfast disk ls` shows the disk as ok.',
    undo: 'Nothing to undo.',
    page: 'disks.md#disk-failures',
  },
  DISK_SUSPECT: {
    meaning:
      'A disk has read errors or is much slower than the others. It gets no new chunks, and reads prefer other disks.',
    check: 'The message gives the reason. Check what else is using the device.',
    act: `If it is slow, remove the other load. If that does not help, or it has read errors, ${replaceWorking}`,
    verify: 'The code clears automatically after some minutes without an error.',
    undo: '`holdfast disk activate DISK` ends a drain.',
    page: 'disks.md#disk-failures',
  },
  DISK_FAILING: {
    meaning: 'SMART reports that the drive of a disk is failing or has unreadable sectors. The disk stays in service.',
    check:
      'The message gives the serial number and the reason. `sudo smartctl --xall DEVICE` on that machine has the details.',
    act: `Replace it while it works: ${replaceWorking}`,
    verify: 'The old disk leaves `holdfast disk ls`, and the code clears.',
    undo: '`holdfast disk activate DISK` ends a drain.',
    page: 'disks.md#a-disk-that-still-works',
  },
  SMART_STALE: {
    meaning:
      'The SMART service has run on a machine, but gives no current result for a drive. This is a notice: it does not change the verdict.',
    check: 'The message gives the reason. Run `systemctl status holdfast-smart` on that machine.',
    act: 'On that machine, install smartmontools 7 or newer, and run `sudo systemctl restart holdfast-smart`. If only one drive does not answer, check its cable and `dmesg`.',
    verify: '`holdfast disk ls` shows ok under SMART.',
    undo: 'Nothing to undo.',
    page: 'disks.md#smart',
  },
} as const
