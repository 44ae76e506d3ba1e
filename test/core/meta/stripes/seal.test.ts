/** The commands that seal and end a stripe, on the in-memory state machine. */

import { expect } from 'chai'
import type { Command } from '../../../../src/core/meta/schema/commands.ts'
import { bucketErasureRecord, erasureKeys, sealedSchemes } from '../../../../src/core/meta/stripes/schema.ts'
import { checkInvariants } from '../invariants.ts'
import { Uploader } from '../uploads/kit.ts'
import { anyCondition, id, rootOf, World } from '../world.ts'

type Seal = Omit<Extract<Command, { kind: 'sealStripe' }>, 'nowMs'>

const length = 1000
const fourTwo = { k: 4, m: 2, afterMs: 0 }

/** Seven nodes with one disk each, and two more disks (8 and 9) on n1. */
class Coder extends Uploader {
  readonly leaderLease = this.world.lease()
  readonly bucket = this.world.bucket()?.number ?? 0
  #next = this.lease + 1000
  #nextParity = this.leaderLease

  constructor(zones = 'abcabca') {
    super()
    const register = (node: number, disks: readonly number[]) =>
      this.world.ok({
        kind: 'registerNode',
        node: `n${node}`,
        addresses: [`n${node}:1`],
        zone: zones.charAt(node - 1),
        incarnation: id(2),
        disks: disks.map((disk) => ({ id: id(0xd0 + disk), state: 'ok', capacityBytes: 100, usedBytes: 1 })),
      })
    for (let node = 1; node <= 7; node++) register(node, [node])
    register(1, [1, 8, 9])
    for (let disk = 1; disk <= 9; disk++) this.world.ok({ kind: 'reconciled', ...this.on(disk) })
    this.world.ok({ kind: 'setErasure', bucket: 'photos', policy: [fourTwo] })
  }

  on(disk: number) {
    return { disk, generation: this.world.disk(disk).generation }
  }

  chunk(disks: readonly number[], copying: readonly number[] = []) {
    return { ...this.world.acked(this.#next++, disks, copying), length }
  }

  commit(key: string, chunks: ReturnType<Coder['chunk']>[], copies = 3) {
    const operations = [this.world.put(key, chunks, { size: chunks.length * length, copies })]
    return { kind: 'commit', commitId: this.commitId(), lease: this.lease, operations } as const
  }

  /** Puts an object whose chunk i has replicas from disk i + 1 on, and returns the command that seals it. */
  put(key = 'cat', copies = 3): Seal {
    const chunks = [1, 2, 3, 4].map((first) => this.chunk(Array.from({ length: copies }, (_, i) => first + i)))
    this.world.ok(this.commit(key, chunks, copies))
    return this.seal(key, chunks)
  }

  seal(key: string, chunks: readonly { id: number; part?: number }[]): Seal {
    return {
      kind: 'sealStripe',
      bucket: this.bucket,
      manifest: this.world.object(key)?.manifest ?? id(0),
      lease: this.leaderLease,
      zones: 1,
      data: chunks.map((chunk, i) => ({ id: chunk.id, part: chunk.part ?? 0, page: 0, ...this.on(i + 1) })),
      parity: this.parity(5, 6),
    }
  }

  parity(...disks: number[]) {
    return disks.map((disk) => ({ id: this.#nextParity++, root: rootOf(disk), ...this.on(disk) }))
  }

  /** An upload with two parts of two chunks, not yet completed. */
  upload() {
    const upload = this.create()
    const chunks = [1, 2].flatMap((part) => {
      const own = [2 * part - 1, 2 * part].map((disk) => this.chunk([disk, disk + 1, disk + 2]))
      this.world.ok({ ...this.part(upload, part), operations: this.commit('cat', own).operations })
      return own.map((chunk) => ({ id: chunk.id, part }))
    })
    return { upload, chunks }
  }

  remove(key: string): void {
    const operations = [{ kind: 'delete', bucket: 'photos', key, condition: anyCondition } as const]
    this.world.ok({ kind: 'commit', commitId: this.commitId(), lease: 0, operations })
  }

  refuses(seal: Seal): string {
    return this.world.refused(seal, 'CONDITION_FAILED')
  }

  get totals() {
    return this.world.get(erasureKeys.bucket(this.bucket), bucketErasureRecord)
  }
}

const idOf = (members: readonly { id: number }[], at = 0): number => members[at]?.id ?? 0

describe('sealing a stripe', () => {
  it('keeps one replica of each member and counts the saving, once', () => {
    const coder = new Coder()
    const seal = coder.put()
    coder.world.ok(seal)
    coder.world.ok(seal)
    expect(coder.world.states(idOf(seal.data, 1))).to.equal('2:current 3:deleting 4:deleting')
    expect(coder.world.chunk(idOf(seal.data))).to.include({ copies: 1, stripe: idOf(seal.parity) })
    expect(coder.world.chunk(idOf(seal.parity, 1))).to.include({ copies: 1, length: length + 32 })
    expect(coder.totals).to.include({ stripes: 1, codedBytes: 4000, savedBytes: 8000 - 2 * 1032 })
    checkInvariants(coder.world)
  })

  it('needs cluster version 3, a valid scheme and the policy of the bucket', () => {
    World.founded(3, 2).refused({ kind: 'setErasure', bucket: 'photos', policy: [fourTwo] }, 'INCOMPATIBLE_VERSION')
    const coder = new Coder()
    coder.world.refused({ kind: 'setErasure', bucket: 'photos', policy: [{ ...fourTwo, m: 1 }] }, 'INVALID_ARGUMENT')
    coder.world.refused({ kind: 'setErasure', bucket: 'other', policy: [fourTwo] }, 'NOT_FOUND')
    const seal = coder.put()
    coder.world.refused({ ...seal, parity: seal.parity.slice(1) }, 'INVALID_ARGUMENT')
    coder.world.ok({ kind: 'setErasure', bucket: 'photos', policy: [] })
    expect(coder.refuses(seal)).to.include('policy')
    expect(coder.totals).to.equal(undefined)
  })

  it('never lowers the number of tolerated failures', () => {
    const coder = new Coder()
    expect(coder.refuses(coder.put('four', 4))).to.include('tolerate more failures')
    expect(coder.refuses(coder.put('one', 1))).to.include('no space')
  })

  it('across disks needs cluster version 5, and a disk for each member', () => {
    const coder = new Coder('aaaaaaa')
    const seal = { ...coder.put(), kind: 'sealDiskStripe', parity: coder.parity(5, 8) } as const
    coder.world.ok({ kind: 'raiseVersion', version: 4 })
    coder.world.refused(seal, 'INCOMPATIBLE_VERSION')
    coder.world.ok({ kind: 'raiseVersion', version: 5 })
    expect(coder.world.refused({ ...seal, parity: coder.parity(8, 9) }, 'CONDITION_FAILED')).to.include('more than m')
    expect(coder.world.refused({ ...seal, parity: coder.parity(5, 1) }, 'CONDITION_FAILED')).to.include('share a disk')
    coder.world.ok(seal)
    expect(sealedSchemes(coder.totals!).map(({ unit }) => unit)).to.eql(['disk'])
    coder.world.ok(coder.put('dog'))
    expect(sealedSchemes(coder.totals!).map(({ unit }) => unit)).to.eql(['node', 'disk'])
    checkInvariants(coder.world)
  })

  it('needs a node for each member', () => {
    const coder = new Coder('aaaaaaa')
    const seal = coder.put()
    expect(coder.refuses({ ...seal, parity: coder.parity(5, 8) })).to.include('share a node')
    coder.world.ok(seal)
  })

  it('puts at most m members in one of several zones', () => {
    const coder = new Coder()
    expect(coder.refuses({ ...coder.put(), parity: coder.parity(5, 7) })).to.include('one zone')
    const lopsided = new Coder('aaaaaab')
    expect(lopsided.refuses({ ...lopsided.put(), zones: 2 })).to.include('one zone')
  })

  it('puts at most m members on one of several machines', () => {
    const on = (letters: string): Coder => {
      const coder = new Coder('aaaaaaa')
      const nodes = letters
        .split('')
        .map((machine, i) => ({ node: `n${i + 1}`, machine, report: { name: machine, declared: true, boot: '' } }))
      coder.world.ok({ kind: 'raiseVersion', version: 4 })
      coder.world.ok({ kind: 'setMachines', nodes })
      return coder
    }
    const crowded = on('aaabbcc')
    expect(crowded.refuses(crowded.put())).to.include('one machine')
    for (const coder of [on('aabbccc'), on('aaaaaaa')]) coder.world.ok(coder.put())
  })

  it('needs every disk as it was at the proof', () => {
    const coder = new Coder()
    const seal = coder.put()
    coder.world.ok({ kind: 'nodeDown', node: 'n6', incarnation: id(2) })
    expect(coder.refuses(seal)).to.include('disk 6')
    const disks = [{ id: id(0xd6), state: 'ok', capacityBytes: 100, usedBytes: 1 } as const]
    coder.world.ok({ kind: 'registerNode', node: 'n6', addresses: ['n6:1'], zone: 'c', incarnation: id(3), disks })
    expect(coder.refuses({ ...seal, parity: coder.parity(5, 6) })).to.include('disk 6')
    coder.world.ok({ kind: 'reconciled', ...coder.on(6) })
    expect(coder.refuses(seal)).to.include('disk 6')
    coder.world.ok({ ...seal, parity: coder.parity(5, 6) })
  })

  it('keeps no replica that was found corrupt, and waits for writes in flight', () => {
    const coder = new Coder()
    const seal = coder.put()
    const changes = [{ chunk: idOf(seal.data), ...coder.on(1), change: 'corrupt', finding: '' } as const]
    coder.world.ok({ kind: 'replicas', changes })
    expect(coder.refuses(seal)).to.include('no current replica')
    const chunks = [1, 2, 3, 4].map((disk) => coder.chunk([disk, disk + 1], [disk + 2]))
    coder.world.ok(coder.commit('slow', chunks))
    expect(coder.refuses(coder.seal('slow', chunks))).to.include('still being written')
  })

  it('does not wait for a write to a node that is down', () => {
    const coder = new Coder()
    const chunks = [1, 2, 3, 4].map((disk) => coder.chunk([disk, disk + 1], [7]))
    coder.world.ok(coder.commit('slow', chunks))
    const seal = coder.seal('slow', chunks)
    expect(coder.refuses(seal)).to.include('still being written')
    coder.world.ok({ kind: 'nodeDown', node: 'n7', incarnation: id(2) })
    coder.world.ok(seal)
    checkInvariants(coder.world)
  })

  it('is refused while deletes are suspended', () => {
    const coder = new Coder()
    const seal = coder.put()
    coder.world.ok({ kind: 'recovered', incarnation: 2 })
    expect(coder.refuses(seal)).to.include('deletes are suspended')
  })

  it('seals only the first of two conversions of a chunk', () => {
    const coder = new Coder()
    const seal = coder.put()
    coder.world.ok(seal)
    expect(coder.refuses({ ...seal, parity: coder.parity(5, 6) })).to.include('in a stripe already')
  })

  it('takes no parity whose lease has expired, because that is being swept', () => {
    const coder = new Coder()
    const seal = coder.put()
    coder.world.refused({ ...seal, lease: coder.lease }, 'INVALID_ARGUMENT')
    coder.world.ok({ kind: 'expireLease', id: coder.leaderLease })
    coder.world.refused(seal, 'FENCED')
  })
})

describe('the members of a stripe die together', () => {
  it('takes no chunk of another object, or of a deleted one', () => {
    const coder = new Coder()
    const [cat, dog] = [coder.put('cat'), coder.put('dog')]
    expect(coder.refuses({ ...cat, data: [...cat.data.slice(0, 3), ...dog.data.slice(3)] })).to.include('live object')
    coder.remove('cat')
    expect(coder.refuses(cat)).to.include('live object')
  })

  it('takes no chunk with a second reference, and gives a member none', () => {
    const coder = new Coder()
    const again = (seal: Seal) => coder.commit('again', [{ ...coder.world.acked(idOf(seal.data), [1]), length }], 1)
    const shared = coder.put('cat')
    coder.world.ok(again(shared))
    expect(coder.refuses(shared)).to.include('shared')
    const sealed = coder.put('dog')
    coder.world.ok(sealed)
    coder.world.refused(again(sealed), 'FENCED')
  })

  it('spans the parts of a completed upload, and frees the parity with the first of them', () => {
    const coder = new Coder()
    const { upload, chunks } = coder.upload()
    const seal = { ...coder.seal('cat', chunks), manifest: upload.id }
    expect(coder.refuses(seal)).to.include('live object')
    coder.world.ok(coder.completion(upload, [1, 2]))
    coder.world.ok(seal)
    coder.remove('cat')
    expect(coder.totals).to.include({ stripes: 1 })
    while (coder.dropOne()) checkInvariants(coder.world)
    expect(seal.parity.map((parity) => coder.world.chunk(parity.id).references)).to.deep.equal([0, 0])
    expect(coder.totals).to.include({ stripes: 0, codedBytes: 0, savedBytes: 0 })
  })

  it('keeps the stripe for a copy of the object', () => {
    const coder = new Coder()
    coder.world.ok(coder.put())
    const copy = { fromBucket: 'photos', fromKey: 'cat', bucket: 'photos', key: 'copy', condition: anyCondition }
    coder.world.ok({ kind: 'commit', commitId: coder.commitId(), lease: 0, operations: [{ kind: 'copy', ...copy }] })
    coder.remove('cat')
    coder.emptyTrash()
    expect(coder.totals).to.include({ stripes: 1 })
    coder.remove('copy')
    coder.world.ok({ kind: 'deleteBucket', name: 'photos' })
    expect(coder.totals?.policy).to.deep.equal([])
    coder.emptyTrash()
    expect(coder.totals).to.equal(undefined)
    checkInvariants(coder.world)
  })
})

describe('unsealing a stripe', () => {
  it('frees the parity only after all replicas are proven', () => {
    const coder = new Coder()
    const { world } = coder
    const seal = coder.put()
    const stripe = idOf(seal.parity)
    world.ok(seal)
    const proof = seal.data.map(({ disk }) => [disk, 6, 7].map((one) => coder.on(one)))
    expect(world.refused({ kind: 'dropStripe', stripe, proof }, 'CONDITION_FAILED')).to.include('unseal it first')
    world.ok({ kind: 'unsealStripe', stripe })
    expect(world.chunk(idOf(seal.data))).to.include({ copies: 3, stripe })
    expect(coder.totals).to.include({ codedBytes: 0, savedBytes: 0, unsealingBytes: 4000 })
    checkInvariants(world)
    expect(world.refused({ kind: 'dropStripe', stripe, proof }, 'CONDITION_FAILED')).to.include('1 of 3')
    for (const { id: chunk } of seal.data) {
      world.ok({ kind: 'deleted', ...coder.on(6), chunks: [chunk] })
      const changes = [6, 7].map((disk) => ({ chunk, ...coder.on(disk), change: 'copied', finding: '' }) as const)
      world.ok({ kind: 'replicas', changes })
    }
    world.refused({ kind: 'dropStripe', stripe, proof: proof.slice(0, 3) }, 'CONDITION_FAILED')
    world.ok({ kind: 'dropStripe', stripe, proof })
    expect(world.chunk(idOf(seal.data)).stripe).to.equal(undefined)
    expect(world.chunk(stripe).references).to.equal(0)
    checkInvariants(world)
  })
})
