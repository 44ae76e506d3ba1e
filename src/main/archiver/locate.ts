/** Compares the place of an archive with the drives of this machine, and with the addresses of the cluster. */

import { lookup } from 'node:dns/promises'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import type { Locate } from '../../archive/job/ports.ts'
import { markerName } from '../../core/archive/names.ts'
import { locationOf } from '../../model/archive/location.ts'
import { isDirectory } from '../../model/archive/place.ts'
import { diskIdentityName } from '../../model/identity-names.ts'
import type { Directories } from '../../ports/archive/directory.ts'

/** Empty if the name is not known here, as behind a proxy. */
async function addressesOf(host: string): Promise<string[]> {
  const found = host === '' ? [] : await lookup(host.replace(/^\[|\]$/g, ''), { all: true }).catch(() => [])
  return found.map(({ address }) => address)
}

async function isOfCluster(host: string, nodeAddresses: readonly string[]): Promise<boolean> {
  const found = await addressesOf(host)
  const own = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address))
  if (found.some((address) => address.startsWith('127.') || own.includes(address))) return true
  // One at a time, because a lookup takes a thread that file operations need too.
  for (const node of new Set(nodeAddresses.map((address) => address.replace(/:\d+$/, ''))))
    if (found.length > 0 && (await addressesOf(node)).some((address) => found.includes(address))) return true
  return false
}

export function locateArchives(directories: Directories, dataPaths: readonly string[]): Locate {
  return async (place, { addresses, diskPaths }, signal) => {
    if (!isDirectory(place))
      return { kind: (await isOfCluster(new URL(place.origin).hostname, addresses)) ? 'same-machine' : 'separate' }
    // A data disk that hangs here must not count as a hang of the archive's path.
    const root = await directories.open('/', signal)
    // Without its marker, the path is an empty mount point.
    const own = await root.locate(join(place.path, markerName))
    if (own === undefined) return undefined
    const data = []
    for (const path of new Set([...dataPaths, ...diskPaths])) {
      // The disk of another machine may have the path of an ordinary directory here.
      const found = await root.locate(dataPaths.includes(path) ? path : join(path, diskIdentityName))
      if (found !== undefined) data.push({ path, medium: found.medium })
    }
    const location = locationOf(own.medium, data)
    const isServedHere = location.kind === 'separate' && (await isOfCluster(own.medium.server ?? '', addresses))
    return isServedHere ? { kind: 'same-machine' } : location
  }
}
