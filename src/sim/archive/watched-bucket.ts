/** The archive's bucket. For each point it remembers the files that were there for as long as the point was listed. */

import { copiesOf, pointIdOf, pointName } from '../../core/archive/names.ts'
import { MemoryBucket, type MemoryVersion } from '../s3/bucket.ts'

export interface PointLife {
  readonly id: string
  /** Without the other points, so that a restore cannot fall back to them. */
  readonly files: Map<string, { readonly bytes: Uint8Array; readonly lockedUntilMs: number }>
  /** True time. */
  removedMs?: number
}

export class WatchedBucket extends MemoryBucket {
  readonly lives: PointLife[] = []
  trueMs: () => number = () => 0
  removedFiles = 0
  readonly #listed = new Map<string, PointLife>()
  /** A put removes the version that it replaces. */
  #isPutting = false

  override put(...call: Parameters<MemoryBucket['put']>): MemoryVersion {
    this.#isPutting = true
    const version = super.put(...call)
    this.#isPutting = false
    const id = pointIdOf(version.key)
    if (id === undefined || this.#listed.has(id)) return version
    const files = this.objects().filter(({ key }) => (pointIdOf(key) ?? id) === id)
    const lockOf = (key: string): number =>
      Math.max(...this.versionsOf(key).map(({ retention }) => retention?.untilMs ?? 0))
    const life = { id, files: new Map(files.map(({ key, bytes }) => [key, { bytes, lockedUntilMs: lockOf(key) }])) }
    this.lives.push(life)
    this.#listed.set(id, life)
    return version
  }

  override remove(key: string, versionId: string): void {
    const isThere = (name: string): boolean => this.versionsOf(name).length > 0
    const wasThere = isThere(key)
    super.remove(key, versionId)
    if (this.#isPutting || !wasThere || isThere(key)) return
    const life = this.#listed.get(pointIdOf(key) ?? '')
    if (life === undefined) {
      this.removedFiles++
      for (const { files } of this.#listed.values()) files.delete(key)
    } else if (!copiesOf(pointName(life.id)).some(isThere)) {
      life.removedMs = this.trueMs()
      this.#listed.delete(life.id)
    }
  }
}
