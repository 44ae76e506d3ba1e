/** Commits and staged pages with stripes, on the in-memory state machine. A forged one changes nothing (erasure rule 18). */

import { expect } from 'chai'
import { conversionKeys, conversionRecord } from '../../../../src/core/meta/conversion/schema.ts'
import type { CommittedChunk } from '../../../../src/core/meta/schema/commands.ts'
import type { WrittenStripes } from '../../../../src/core/meta/stripes/schema.ts'
import type { ErrorCode } from '../../../../src/model/errors.ts'
import { checkInvariants } from '../invariants.ts'
import { Uploader } from '../uploads/kit.ts'
import { id, rootOf } from '../world.ts'
import { stripesOf } from './invariants.ts'

const length = 1000

interface Page {
  readonly chunks: readonly CommittedChunk[]
  readonly coded: WrittenStripes
  readonly copies: number
}

/** Eight nodes with one disk each, on the machines a, a, b, b, c, c, a and d. Disk 9 is a second one of n1. */
class Writer extends Uploader {
  #next = this.lease + 1000

  constructor(version = 7) {
    super()
    const { world } = this
    const register = (node: number, disks: readonly number[]) =>
      world.register(
        `n${node}`,
        disks.map((disk) => id(0xd0 + disk)),
      )
    for (let node = 4; node <= 8; node++) register(node, [node])
    register(1, [1, 9])
    for (let disk = 1; disk <= 9; disk++) world.ok({ kind: 'reconciled', ...this.on(disk) })
    for (let next = 4; next <= version; next++) world.ok({ kind: 'raiseVersion', version: next })
    const nodes = 'aabbccad'
      .split('')
      .map((machine, i) => ({ node: `n${i + 1}`, machine, report: { name: machine, declared: true, boot: '' } }))
    world.ok({ kind: 'setMachines', nodes })
    this.setPolicy(4, 2)
  }

  setPolicy(k: number, m: number): void {
    this.world.ok({ kind: 'setErasure', bucket: 'photos', policy: [{ k, m, afterMs: 0 }] })
  }

  on(disk: number) {
    return { disk, generation: this.world.disk(disk).generation }
  }

  chunk(...disks: number[]): CommittedChunk {
    return { ...this.world.acked(this.#next++, disks), length }
  }

  parity(...disks: number[]) {
    return disks.map((disk) => ({ id: this.#next++, root: rootOf(disk), ...this.on(disk) }))
  }

  /** One stripe, and a replicated chunk after it. */
  page(data = [1, 2, 3, 4], parity = [5, 6]): Page {
    const chunks = [...data.map((disk) => this.chunk(disk)), this.chunk(1, 3, 5)]
    const stripes = [{ first: 0, count: data.length, parity: this.parity(...parity) }]
    return { chunks, coded: { stripes, byDisk: false, domains: { zone: 1, machine: 4, node: 8 } }, copies: 3 }
  }

  commit({ chunks, coded, copies }: Page) {
    const operations = [this.world.put('cat', chunks, { size: chunks.length * length, copies })]
    return {
      kind: 'commitObjects',
      commitId: this.commitId(),
      lease: this.lease,
      operations,
      options: [{ coded }],
    } as const
  }

  stage(page: Page, commitId = this.commitId()) {
    const owner = { bucket: this.world.bucket()?.number ?? 0, manifest: commitId }
    return { kind: 'stagePage', commitId, lease: this.lease, page: 0, concern: 'quorum', ...page, owner } as const
  }
}

type Stripe = WrittenStripes['stripes'][number]

const stripeOf = ({ coded }: Page): Stripe => coded.stripes[0]!
const withStripes = (page: Page, ...stripes: Stripe[]): Page => ({ ...page, coded: { ...page.coded, stripes } })

function withData(page: Page, change: Partial<CommittedChunk>): Page {
  return { ...page, chunks: page.chunks.with(0, { ...page.chunks[0]!, ...change }) }
}

function withParity(page: Page, change: Partial<Stripe['parity'][number]>): Page {
  const { parity } = stripeOf(page)
  return withStripes(page, { ...stripeOf(page), parity: parity.with(1, { ...parity[1]!, ...change }) })
}

/** Commits another object, and returns its page. */
function stored(writer: Writer): Page {
  const page = writer.page()
  writer.world.ok(writer.commit(page))
  return page
}

const [invalid, fenced] = ['INVALID_ARGUMENT', 'FENCED'] as const
const forgeries: [what: string, code: ErrorCode, says: string, forge: (writer: Writer, page: Page) => Page][] = [
  ['two members on one disk', fenced, 'share a node', (writer) => writer.page([1, 2, 3, 4], [5, 5])],
  ['two members on one node', fenced, 'share a node', (writer) => writer.page([1, 9, 3, 4])],
  [
    'two members on one disk of a small cluster',
    fenced,
    'share a disk',
    (writer, { coded }) => {
      const page = writer.page([1, 1, 3, 4])
      return { ...page, coded: { ...coded, stripes: page.coded.stripes, byDisk: true } }
    },
  ],
  ['three members on one machine', fenced, 'one machine', (writer) => writer.page([1, 2, 3, 4], [5, 7])],
  ['a missing parity member', invalid, 'cannot have', (writer) => writer.page([1, 2, 3, 4], [5])],
  ['a data member without a disk', invalid, 'exactly one replica', (_, page) => withData(page, { acks: [] })],
  ['a data member with two disks', invalid, 'exactly one', (writer, page) => withData(page, writer.chunk(1, 8))],
  ['a member on an unknown disk', fenced, 'disk 99', (_, page) => withParity(page, { disk: 99 })],
  ['a member under another generation', fenced, 'disk 6', (_, page) => withParity(page, { generation: 99 })],
  ['one chunk as two members', invalid, 'distinct', (_, page) => withParity(page, { id: page.chunks[0]!.id })],
  [
    "another object's chunk as data",
    invalid,
    'in use',
    (writer, page) => withData(page, { id: stored(writer).chunks[4]!.id }),
  ],
  [
    "another object's chunk as parity",
    invalid,
    'in use',
    (writer, page) => withParity(page, { id: stored(writer).chunks[4]!.id }),
  ],
  [
    'parity that is also a chunk of the page',
    'CONFLICT',
    'chunk',
    (_, page) => withParity(page, { id: page.chunks[4]!.id }),
  ],
  [
    'a member of another lease',
    invalid,
    'outside the lease',
    (writer, page) => withParity(page, { id: writer.world.lease() }),
  ],
  [
    'a member that was abandoned',
    fenced,
    'garbage-collected',
    ({ world, lease }, page) => {
      world.ok({ kind: 'abandon', lease, chunks: [stripeOf(page).parity[0]!.id], uploads: [] })
      return page
    },
  ],
  [
    'overlapping stripes',
    invalid,
    'in use',
    (writer, page) => withStripes(page, stripeOf(page), { first: 2, count: 2, parity: writer.parity(5, 6) }),
  ],
  ['a stripe beyond its page', invalid, 'beyond its page', (_, page) => ({ ...page, chunks: page.chunks.slice(0, 3) })],
  ['a stripe in place of four replicas', fenced, 'more failures', (_, page) => ({ ...page, copies: 4 })],
  ['a stripe in place of one replica', fenced, 'no space', (_, page) => ({ ...page, copies: 1 })],
  [
    'another scheme than that of the policy',
    fenced,
    'policy',
    (writer, page) => {
      writer.setPolicy(4, 3)
      return page
    },
  ],
]

for (const [name, how] of [
  ['a commit', 'commit'],
  ['a staged page', 'stage'],
] as const) {
  describe(`${name} with a stripe`, () => {
    it('leaves the records of a seal, once', () => {
      const writer = new Writer()
      const page = writer.page()
      const command = writer[how](page)
      writer.world.ok(command)
      writer.world.ok(command)
      const stripe = stripeOf(page).parity[0]!.id
      expect([...stripesOf(writer.world).keys()]).to.eql([stripe])
      expect(writer.world.chunk(page.chunks[0]!.id)).to.include({ copies: 1, stripe })
      expect(writer.world.chunk(stripe)).to.include({ length: length + 32 })
      checkInvariants(writer.world)
    })

    it('is refused below cluster version 7', () => {
      const writer = new Writer(6)
      expect(writer.world.refused(writer[how](writer.page()), invalid)).to.include('cluster version 7')
    })

    for (const [what, code, says, forge] of forgeries) {
      it(`is refused with ${what}`, () => {
        const writer = new Writer()
        expect(writer.world.refused(writer[how](forge(writer, writer.page())), code)).to.include(says)
      })
    }
  })
}

describe('a committed object with stripes', () => {
  it('enters the conversion queue only if it has a chunk outside them', () => {
    const writer = new Writer()
    const { world } = writer
    const bucket = world.bucket()!.number
    const queued = () => world.get(conversionKeys.bucket(bucket), conversionRecord)?.objects
    world.ok({ kind: 'openConversion', bucket })
    world.ok(writer.commit(writer.page()))
    expect(queued()).to.equal(1)
    const page = writer.page()
    world.ok(writer.commit({ ...page, chunks: page.chunks.slice(0, 4) }))
    expect(queued()).to.equal(0)
    checkInvariants(world)
  })
})

describe('a staged stripe', () => {
  it('keeps its members when its page is staged again, and goes with its upload', () => {
    const writer = new Writer()
    const { world, lease } = writer
    const staged = writer.stage(writer.page())
    const replacing = (at: number) => {
      const chunks = staged.chunks.with(at, { ...writer.chunk(1, 3, 5), root: staged.chunks[at]!.root })
      return { ...staged, chunks, coded: undefined, owner: undefined }
    }
    world.ok(staged)
    world.refused(replacing(0), 'CONFLICT')
    world.ok(replacing(4))
    expect(stripesOf(world).size).to.equal(1)
    world.ok({ kind: 'abandon', lease, chunks: [], uploads: [staged.commitId] })
    writer.emptyTrash()
    expect(stripesOf(world).size).to.equal(0)
    for (const parity of staged.coded.stripes[0]!.parity) expect(world.chunk(parity.id)?.references).to.equal(0)
    checkInvariants(world)
  })
})
