/** One side of a pairing on the in-memory state machine, with short forms of the commands on bucket `photos`. */

import { expect } from 'chai'
import { decode } from '../../../../src/base/schema.ts'
import { readFeed } from '../../../../src/core/meta/feed/read.ts'
import { s3EtagOf, sequenceOf, type Version, versionIdOf } from '../../../../src/core/meta/objects/versions.ts'
import type { ImportResult, StoredAttributes, VersionImport } from '../../../../src/core/meta/schema/attributes.ts'
import { noSettings, type SettingsChange } from '../../../../src/core/meta/schema/bucket-settings.ts'
import type { Reply } from '../../../../src/core/meta/schema/commands.ts'
import { keys } from '../../../../src/core/meta/schema/keys.ts'
import type { PairingChange, StoredPairing } from '../../../../src/core/meta/schema/pairing-records.ts'
import { historyRecord } from '../../../../src/core/meta/schema/records.ts'
import type { Change } from '../../../../src/model/replication/changes.ts'
import type { PairingTerms } from '../../../../src/model/replication/pairing.ts'
import { Uploader } from '../uploads/kit.ts'
import { id, nameOfKey, type World } from '../world.ts'

export type Body = Parameters<World['run']>[0]

export const bucket = 'photos'
export const pairingId = id(0x9a)

/** What two sides compare of a version. `content` is the number in its S3 ETag, and undefined for a marker. */
export interface Seen extends Pick<StoredAttributes, 'tags' | 'retention' | 'legalHold'> {
  readonly key: string
  readonly versionId: string
  readonly sequence: number
  readonly updated: number
  readonly modifiedMs: number
  readonly content: number | undefined
}

function seenOf(key: string, { object, isMarker }: Pick<Version, 'object' | 'isMarker'>): Seen {
  const { tags, retention, legalHold } = object.attributes ?? {}
  const { updated = 0, modifiedMs } = object
  const content = isMarker ? undefined : Number.parseInt(s3EtagOf(object), 16)
  const versionId = versionIdOf(object)
  return { key, versionId, sequence: sequenceOf(object), updated, modifiedMs, content, tags, retention, legalHold }
}

/** Each object is one chunk of 10 bytes. */
export class Site extends Uploader {
  epoch = 0
  #chunks = 30_000

  static with(settings: Partial<SettingsChange['set']>): Site {
    const site = new Site()
    site.world.ok(site.configuring(settings))
    return site
  }

  configuring(set: Partial<SettingsChange['set']>, removed: SettingsChange['removed'] = []): Body {
    return { kind: 'configureBucket', name: bucket, change: { set: { ...noSettings, ...set }, documents: [], removed } }
  }

  changing(change: PairingChange): Body {
    return { kind: 'changePairing', bucket, change }
  }

  change(change: PairingChange): StoredPairing | undefined {
    const reply = this.world.ok(this.changing(change))
    return reply.kind === 'paired' ? reply.pairing[0] : expect.fail(reply.kind)
  }

  terms(more: Partial<PairingTerms> = {}): PairingChange {
    return {
      kind: 'pair',
      id: pairingId,
      side: 1,
      role: 'replica',
      prefix: '',
      twoWay: false,
      peer: 'east/photos',
      ...more,
    }
  }

  /** Also opens a session, if the bucket takes imports. */
  pair(more: Partial<PairingTerms> = {}): this {
    const pairing = this.change(this.terms(more))
    if (pairing?.role === 'replica' || pairing?.twoWay === true) this.open()
    return this
  }

  open(isStranded = false, generation = 1): void {
    this.epoch = this.change({ kind: 'open', id: pairingId, generation, isStranded })?.session[0]?.epoch ?? 0
  }

  putting(key: string, content: number, attributes: StoredAttributes = {}, imported?: VersionImport): Body {
    const operations = [this.world.put(key, [this.world.acked(this.lease + this.#chunks++, [1, 2, 3])])]
    const writer = this.world.cluster().version < 4 ? undefined : 1 + (content % 3)
    const options = [{ attributes: { s3Etag: id(content), writer, ...attributes }, imported }]
    return { kind: 'commitObjects', commitId: this.commitId(), lease: this.lease, operations, options }
  }

  put(key: string, content: number, attributes?: StoredAttributes): Seen {
    this.world.ok(this.putting(key, content, attributes))
    return this.versions(key)[0] as Seen
  }

  removing(key: string, versionId = ''): Body {
    const targets = [{ key, versionId, condition: {} }]
    return { kind: 'removeObjects', commitId: this.commitId(), bucket, targets, bypassGovernance: false, owner: [] }
  }

  updating(key: string, versionId: string, change: StoredAttributes): Body {
    const update = { bucket, key, versionId, change, removesRetention: false, ifVersion: 0 }
    return { kind: 'updateObject', commitId: this.commitId(), update, bypassGovernance: false }
  }

  importOf({ versionId, sequence, updated, modifiedMs }: Seen, more: Partial<VersionImport> = {}): VersionImport {
    return {
      epoch: this.epoch,
      versionId,
      sequence,
      updated,
      modifiedMs,
      replace: 'older',
      near: 0,
      withheld: [],
      ...more,
    }
  }

  importing(seen: Seen, more: Partial<VersionImport> = {}, of?: 'update' | 'remove'): Body {
    const { key, content, tags, retention, legalHold } = seen
    const [attributes, imported] = [{ tags, retention, legalHold }, this.importOf(seen, more)]
    if (of === undefined && content !== undefined) return this.putting(key, content, attributes, imported)
    return { kind: 'importChange', commitId: this.commitId(), bucket, key, of: of ?? 'marker', imported, attributes }
  }

  /** Returns the outcome. */
  import(seen: Seen, more: Partial<VersionImport> = {}, of?: 'update' | 'remove'): string {
    return resultOf(this.world.ok(this.importing(seen, more, of))).outcome
  }

  /** Runs a command that must be refused and change nothing. Returns the code and the reason. */
  refusal(body: Body): string {
    const before = this.world.applied().digest
    const reply = this.world.run(body)
    expect(this.world.applied().digest).to.equal(before)
    return reply.ok ? 'accepted' : `${reply.code} ${reply.reason ?? ''}`.trim()
  }

  /** Newest first. */
  versions(key: string): Seen[] {
    const object = this.world.object(key)
    const start = nameOfKey(keys.history(this.world.bucket()?.number ?? 0, key, 0).subarray(0, -8))
    const history = [...this.world.map]
      .filter(([name]) => name.startsWith(start))
      .map(([, value]) => seenOf(key, decode(historyRecord, value)))
      .sort((a, b) => b.sequence - a.sequence)
    return object === undefined ? history : [seenOf(key, { object, isMarker: false }), ...history]
  }

  contents(key: string): (number | undefined)[] {
    return this.versions(key).map(({ content }) => content)
  }

  feed(after = 'start'): readonly Change[] {
    return readFeed(this.world, { bucket, prefix: '', after, limit: 1000 }).changes
  }
}

export function resultOf(reply: Reply): ImportResult {
  return (reply.ok && reply.kind === 'committed' ? reply.facts?.[0]?.imported : undefined) ?? expect.fail('no import')
}

/** A version of the peer with an id, unless `more` names the null version. */
export function remote(sequence: number, content: number | undefined, more: Partial<Seen> = {}): Seen {
  const versionId = sequence.toString(16).padStart(16, '0')
  const noAttributes = { tags: undefined, retention: undefined, legalHold: undefined }
  return { key: 'cat', versionId, sequence, updated: 0, modifiedMs: 5, content, ...noAttributes, ...more }
}

export function remoteNull(sequence: number, content: number | undefined): Seen {
  return remote(sequence, content, { versionId: 'null' })
}
