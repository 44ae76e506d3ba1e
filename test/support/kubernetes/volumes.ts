/** The directories behind the volumes of pods, with the owners and modes that a kubelet gives them. */

import { chmodSync, chownSync, existsSync, mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Labels, Volume } from './chart.ts'

/** An empty volume belongs to root, and is writable only through the pod's `fsGroup`. */
export function createVolume(path: string, fsGroup: number): void {
  if (existsSync(path)) return
  mkdirSync(path, { recursive: true })
  chownSync(path, 0, fsGroup)
  chmodSync(path, 0o2775)
}

/** Writes or updates the files that `volume` takes from Secrets. Throws if a Secret or a key is missing. */
export function projectSecrets(path: string, volume: Volume, secrets: ReadonlyMap<string, Labels>): void {
  const mode = (volume.secret ?? volume.projected)?.defaultMode ?? 0o644
  for (const source of volume.projected?.sources.map(({ secret }) => secret) ?? [volume.secret]) {
    if (source === undefined) continue
    const name = source.secretName ?? source.name ?? ''
    const data = secrets.get(name)
    if (data === undefined) throw new Error(`the Secret ${name} does not exist`)
    for (const item of source.items ?? Object.keys(data).map((key) => ({ key, path: key }))) {
      const content = data[item.key]
      if (content === undefined) throw new Error(`the Secret ${name} has no key ${item.key}`)
      writeFileSync(join(path, '..next'), content, { mode })
      renameSync(join(path, '..next'), join(path, item.path))
    }
  }
}
