/** A witness keeps the revocations in a file, because after a restart it may have to vote before a leader sends them again. */

import { list, struct, text, type TypeOf, uint } from '../../base/schema.ts'
import type { Files } from '../../ports/files.ts'
import { seal, unseal } from '../wal/format.ts'

const fileName = 'witness-revoked'
const revocations = list(struct({ role: text, node: text, revokedMs: uint }))
type Revocations = Readonly<TypeOf<typeof revocations>>

export class WitnessRevocations {
  readonly #files: Pick<Files, 'read' | 'write'>
  #current: Revocations = []
  /** The content of the file, as JSON. */
  #stored = '[]'
  #writing: Promise<void> | undefined

  constructor(files: Pick<Files, 'read' | 'write'>) {
    this.#files = files
  }

  /** A damaged file counts as empty. The leader's next record replaces it. */
  async load(): Promise<void> {
    const bytes = await this.#files.read(fileName)
    this.#current = (bytes && unseal(revocations, bytes)) ?? []
    this.#stored = JSON.stringify(this.#current)
  }

  revokedMs(role: string, node: string): number | undefined {
    return this.#current.find((one) => one.role === role && one.node === node)?.revokedMs
  }

  /** They apply at once. Returns false until they are stored, so that the leader repeats them. */
  take(revoked: Revocations): boolean {
    const current = (this.#current = revoked.map(({ role, node, revokedMs }) => ({ role, node, revokedMs })))
    const json = JSON.stringify(current)
    if (json === this.#stored) return this.#writing === undefined
    this.#writing ??= this.#files
      .write(fileName, seal(revocations, current))
      .then(() => void (this.#stored = json))
      .catch(() => undefined)
      .finally(() => (this.#writing = undefined))
    return false
  }
}
