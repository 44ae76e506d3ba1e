/** Finds a directory whose filesystem should be mounted and is not. Data written there would fill the system's disk. */

import { readFileSync } from 'node:fs'

/** The second column of a file in the format of fstab(5). */
function mountPoints(table: string): string[] {
  return table.split('\n').flatMap((line) => {
    const [device = '#', point = ''] = line.trim().split(/\s+/)
    if (device.startsWith('#') || !point.startsWith('/')) return []
    const path = point.replaceAll(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)))
    return path.replace(/\/+$/, '') || []
  })
}

/**
 * The mount point of `fstab` that `path` is on, if nothing is mounted there or further down towards `path`. `follow`
 * resolves symbolic links, which the kernel's table does not have.
 */
export async function missingMount(
  path: string,
  fstab: string,
  mounts: string,
  follow: (path: string) => Promise<string>,
): Promise<string | undefined> {
  const real = `${await follow(path)}/`
  const above = (points: readonly string[]): string[] => points.filter((point) => real.startsWith(`${point}/`))
  const all = mountPoints(mounts)
  const mounted = above(all)
  // A mounted point has no links, and a look at it may hang.
  const wanted: string[] = []
  for (const point of mountPoints(fstab)) wanted.push(all.includes(point) ? point : await follow(point))
  return above(wanted).find((point) => !mounted.some(({ length }) => length >= point.length))
}

/** The tables of this machine, or undefined where there are none. */
export function readMountTables(): { readonly fstab: string; readonly mounts: string } | undefined {
  try {
    return { fstab: readFileSync('/etc/fstab', 'utf8'), mounts: readFileSync('/proc/self/mounts', 'utf8') }
  } catch {
    return undefined
  }
}
