/** Where a plain `holdfast nbd` keeps its spools. The place depends only on the address, to which its clients reconnect. */

import { statSync } from 'node:fs'
import { join } from 'node:path'
import { openSpoolFolders } from '../../../drivers/fs/spool-folders.ts'
import type { Log } from '../../../ports/log.ts'
import type { SpoolFolders } from '../../../ports/files.ts'
import type { NbdAddress } from '../listen.ts'

/** No client can find the next process on any free port. */
export function isAnyPort(address: NbdAddress): boolean {
  return 'port' in address && address.port === 0
}

/** Undefined if the gateway must work without spools. */
export function plainSpools(address: NbdAddress, log: Log): SpoolFolders | undefined {
  if (isAnyPort(address)) return undefined
  try {
    if ('path' in address) return openSpoolFolders(`${address.path}.spool`)
    // Unlike /run, every user can write there, and it is the same for a service and for a shell.
    const user = join('/dev/shm', `holdfast-nbd-${process.getuid?.()}`)
    openSpoolFolders(user)
    // Two network namespaces may have the same address.
    const network = statSync('/proc/self/ns/net').ino
    return openSpoolFolders(join(user, encodeURIComponent(`${network}-${address.host}-${address.port}`)))
  } catch (error) {
    log.warn('nbd gateway has no spool', { reason: (error as Error).message })
    return undefined
  }
}
