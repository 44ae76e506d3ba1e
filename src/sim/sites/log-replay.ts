/** Shows the oracle every state of a site's bucket. */

import { plainSizeOf, sequenceOf, versionIdOf } from '../../core/meta/objects/versions.ts'
import { type Command, decodeCommand } from '../../core/meta/schema/commands.ts'
import { keyParts, keys } from '../../core/meta/schema/keys.ts'
import {
  bucketRecord,
  historyHead,
  historyRecord,
  type ObjectRecord,
  objectRecord,
} from '../../core/meta/schema/records.ts'
import { keyName, type StateWrite } from '../../core/meta/view.ts'
import type { Entry } from '../../core/raft/types.ts'
import type { Count } from './counts.ts'
import type { Actor, KeyChange, Version } from './oracle/ledger.ts'
import { bucket } from './plan.ts'
import { StateReplay } from '../check/state-replay.ts'

function versionOf(object: ObjectRecord, isMarker: boolean): Version {
  const { tags = {}, legalHold = false, retention, encryption } = object.attributes ?? {}
  return {
    name: isMarker ? `marker-${sequenceOf(object).toString(16)}` : object.contentType,
    versionId: versionIdOf(object),
    revision: object.version,
    modifiedMs: object.modifiedMs,
    size: plainSizeOf(object),
    isMarker,
    isEncrypted: encryption !== undefined,
    tags,
    legalHold,
    retention,
    localRetention: object.localRetention,
  }
}

/** Commits and uploads have the field `imported` at different depths. */
function hasImport(value: unknown): boolean {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return false
  return ('imported' in value && value.imported !== undefined) || Object.values(value).some(hasImport)
}

function actorOf(command: Command): Actor {
  if (command.kind === 'inSession') return actorOf(decodeCommand(command.body))
  if (command.kind === 'expire') return 'lifecycle'
  return hasImport(command) ? 'replication' : 'user'
}

export class LogReplay {
  readonly #state = new StateReplay()
  readonly #count: Count

  constructor(count: Count) {
    this.#count = count
  }

  get digest(): number {
    return this.#state.digest
  }

  /** Returns the keys of the bucket that the entry wrote. */
  apply(entry: Entry): KeyChange[] {
    const { command, reply, writes } = this.#state.apply(entry)
    if (reply.ok && command?.kind === 'sealStripe') this.#count('stripes sealed')
    return command === undefined ? [] : this.#changes(command, writes)
  }

  #changes(command: Command, writes: readonly StateWrite[]): KeyChange[] {
    const number = this.#state.get(keys.bucket(bucket), bucketRecord)?.number
    if (number === undefined) return []
    const [current, history] = [keyName(keys.object(number, '')), keyName(keys.historyStart(number))]
    const written = new Set<string>()
    for (const { key, name } of writes) {
      if (name.startsWith(current)) written.add(keyParts.objectKey(key))
      if (name.startsWith(history)) written.add(keyParts.historyKey(key))
    }
    return [...written].map((key) => ({ key, actor: actorOf(command), versions: this.#versions(number, key) }))
  }

  #versions(number: number, key: string): Version[] {
    const current = this.#state.get(keys.object(number, key), objectRecord)
    const versions = current === undefined ? [] : [versionOf(current, false)]
    for (let at = this.#state.get(keys.historyHead(number, key), historyHead)?.newest ?? 0; at !== 0;) {
      const record = this.#state.get(keys.history(number, key, at), historyRecord)
      if (record === undefined) throw new Error(`the history of ${key} links to the missing version ${at}`)
      versions.push(versionOf(record.object, record.isMarker))
      at = record.older
    }
    return versions
  }
}
