/** The names of backups on a data disk. They order backups by cluster incarnation and Raft index, which no clock affects. */

export const backupFolderName = 'meta-backups'
/** One name, so that interrupted backups leave at most one file. */
export const partialName = 'partial.tmp'

export interface BackupPosition {
  readonly incarnation: number
  readonly index: number
}

/** Padded, so that `ls` lists the newest last. */
export function backupNameOf({ incarnation, index }: BackupPosition): string {
  return `meta-${String(incarnation).padStart(7, '0')}-${String(index).padStart(15, '0')}.hfb`
}

/** Undefined for a name that `backupNameOf` does not make. */
export function positionOf(name: string): BackupPosition | undefined {
  const found = /^meta-(\d{7})-(\d{15})\.hfb$/.exec(name)
  return found === null ? undefined : { incarnation: Number(found[1]), index: Number(found[2]) }
}

export function newestFirst(a: BackupPosition, b: BackupPosition): number {
  return b.incarnation - a.incarnation || b.index - a.index
}
