/**
 * What `holdfast server` keeps for its next start, in `server.json` and a copy beside it.
 *
 * Invariant: `server.json` is replaced first, so the copy is read only if that file is missing or damaged.
 */

import { Mutex } from '../../base/async/mutex.ts'
import { equalBytes } from '../../base/bytes.ts'
import type { Files } from '../../ports/files.ts'
import { decodeState, encodeState, type ServerState } from './state-file.ts'

export const stateFileNames: readonly string[] = ['server.json', 'server.json.copy']

type StateFiles = Pick<Files, 'read' | 'write'>

export class SavedState {
  readonly #files: StateFiles
  readonly #writing = new Mutex()
  /** The content of each file that could be read. */
  readonly #stored = new Map<string, Uint8Array>()
  #current: ServerState | undefined
  /** What this start has found and repaired. */
  readonly warnings: string[] = []

  private constructor(files: StateFiles) {
    this.#files = files
  }

  /** Writes nothing. Throws INCOMPATIBLE_VERSION, or IO if an unreadable file may be the only intact one. */
  static async open(files: StateFiles, dir: string, optionNames: readonly string[]): Promise<SavedState> {
    const state = new SavedState(files)
    const failures: Error[] = []
    for (const [at, name] of stateFileNames.entries()) {
      const bytes = await files.read(name).catch((error: Error) => void failures.push(error))
      if (bytes === undefined) continue
      state.#stored.set(name, bytes)
      if (state.exists) continue
      state.#current = decodeState(bytes, `${dir}/${name}`, optionNames)
      if (at > 0 && state.#current !== undefined)
        state.warnings.push(`${dir}/server.json is missing or damaged, and is rebuilt from its copy`)
    }
    if (!state.exists && failures[0] !== undefined) throw failures[0]
    return state
  }

  /** False if no intact state was found. `current` is empty then. */
  get exists(): boolean {
    return this.#current !== undefined
  }

  /** False until the first write, as after a join that was interrupted just before it. */
  get hasFile(): boolean {
    return this.#stored.size > 0
  }

  get current(): ServerState {
    return this.#current ?? { options: {}, disks: {}, buckets: [] }
  }

  /** Takes what was found elsewhere. The next `update` writes it. */
  assume(change: Partial<ServerState>): void {
    this.#current = { ...this.current, ...change }
  }

  /** Durable when it resolves. An unchanged file is not written, so that a machine restarts on a full filesystem. */
  update(change: Partial<ServerState>): Promise<void> {
    return this.#writing.run(async () => {
      this.assume(change)
      const bytes = encodeState(this.current)
      for (const name of stateFileNames) {
        if (equalBytes(bytes, this.#stored.get(name) ?? new Uint8Array())) continue
        await this.#files.write(name, bytes)
        this.#stored.set(name, bytes)
      }
    })
  }
}
