/** What the drill lose-metadata needs from its temporary cluster. */

import type { Admin } from '../../sdk/api/admin-types.ts'

export interface DiskBackups {
  /** Keeps backups on the disks of a storage node, as `holdfast server` does, until the signal aborts. */
  keep(node: string, admin: Admin, signal: AbortSignal): Promise<void>
  /** Deletes the directories of all meta nodes, which have been killed. */
  destroyMeta(): Promise<void>
  /** Restores a new meta node from the disks of one storage node. Rejects as `holdfast restore` does. */
  restore(node: string): Promise<{ readonly id: string; readonly file: string; readonly createdMs: number }>
  /** Starts the restored node, and waits until it is ready. */
  startRestored(): Promise<void>
}
