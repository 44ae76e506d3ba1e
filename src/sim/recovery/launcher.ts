/** A model of bin/holdfast-launch under systemd, with releases that fail in chosen ways. */

import { fromUtf8 } from '../../base/bytes.ts'
import type { Release, ReleaseState } from '../../model/releases/release.ts'
import { newestVersion } from '../../model/version.ts'
import { releaseFileNames } from '../../server/releases/files.ts'
import type { SimFilesDisk } from '../world/files.ts'

export const releaseFaults = ['crashes', 'hangs', 'does not serve'] as const

export class SimLauncher {
  installed: Release[] = [{ name: '1.0', clusterVersion: newestVersion }]
  startedBy: ReleaseState['startedBy'] = 'launcher'
  running = '1.0'
  /** By release. */
  readonly faults: Map<string, (typeof releaseFaults)[number]> = new Map()
  readonly #files: () => SimFilesDisk

  constructor(files: () => SimFilesDisk) {
    this.#files = files
  }

  #lines(name: string): string[] {
    return (fromUtf8(this.#files().peek(name) ?? new Uint8Array()) ?? '').split('\n')
  }

  get isRecorded(): boolean {
    return this.#lines(releaseFileNames.chosen)[0] === this.running
  }

  /** Sets `running` for a start. Returns the time limit, if that start is a trial. */
  choose(): number | undefined {
    const { chosen, next, trial } = releaseFileNames
    const [tried, seconds] = this.#lines(next)
    this.running = tried || this.#lines(chosen)[0] || (this.installed.at(-1)?.name ?? '')
    if (!tried) return undefined
    this.#files().replace(trial, this.#files().peek(next))
    this.#files().replace(next, undefined)
    return 1000 * Number(seconds)
  }
}
