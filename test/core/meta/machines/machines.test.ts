/** The replicated rules for tokens, joins and renewals. */

import { expect } from 'chai'
import { emptyBytes } from '../../../../src/base/bytes.ts'
import { decode } from '../../../../src/base/schema.ts'
import { certifiedNodes, isRenewalDue, renewalMs } from '../../../../src/core/meta/machines/certificates.ts'
import type { JoinCommand } from '../../../../src/core/meta/machines/join.ts'
import { readMachines, readTokens, revokedMsOf, unusedNodeId } from '../../../../src/core/meta/machines/read.ts'
import type { MachineRecord } from '../../../../src/core/meta/machines/schema.ts'
import type { RecordReader } from '../../../../src/core/meta/objects/versions.ts'
import { noHold } from '../../../../src/core/meta/time/schema.ts'
import { enrollmentLimits } from '../../../../src/model/enrollment/machines.ts'
import { id, World } from '../world.ts'

const authority = { cert: 'ca', sealedKey: emptyBytes, certificateMs: 60_000, adminKeyId: '', s3KeyId: '' }
const tokenId = (number: number): string => number.toString(16).padStart(12, '0')
const keyOf = (number: number): Uint8Array => Uint8Array.of(number)

function token(number: number, fields: { usesMax?: number; ttlMs?: number } = {}) {
  const secret = { id: tokenId(number), secretHash: new Uint8Array(32) }
  return { kind: 'createToken', ...secret, role: 'server', usesMax: 0, ttlMs: 3_600_000, ...fields } as const
}

function joining(key: number, fields: Partial<JoinCommand> = {}): Omit<JoinCommand, 'nowMs'> {
  return {
    kind: 'joinMachine',
    tokenId: tokenId(1),
    publicKey: keyOf(key),
    name: `m${key}`,
    host: `10.0.0.${key}`,
    port: 7400,
    zone: '',
    s3Names: [],
    storageIds: [],
    metaId: '',
    replacesKey: emptyBytes,
    ...fields,
  }
}

function renewal(key: number, host = `10.0.0.${key}`) {
  return { kind: 'renewMachine', publicKey: keyOf(key), host, port: 7400, s3Names: [] } as const
}

describe('machine records', () => {
  let world: World
  const reader: RecordReader = {
    get: (key, schema) => {
      const bytes = world.getSync(key)
      return bytes && decode(schema, bytes)
    },
  }
  const machine = (at = 0): MachineRecord => readMachines(reader)[at] as MachineRecord

  beforeEach(() => {
    world = World.founded(2, 4)
    world.ok({ kind: 'importAuthority', ...authority })
    world.ok(token(1))
  })

  it('need cluster version 4, and leave an older state alone', () => {
    world = World.founded(1, 3)
    world.refused({ kind: 'importAuthority', ...authority }, 'INCOMPATIBLE_VERSION')
    world.refused(joining(1), 'INCOMPATIBLE_VERSION')
    world.ok({ kind: 'revokeCertificate', role: 'storage', node: 'n1' })
    expect([...world.map.keys()].filter((key) => key.startsWith('1'))).to.deep.equal([])
  })

  it('use the token and bind the name in one entry, which a retry does not repeat (server rule 5)', () => {
    world.ok(token(2, { usesMax: 1 }))
    world.ok(joining(1, { tokenId: tokenId(2) }))
    world.ok(joining(1, { tokenId: tokenId(2) }))
    expect([readMachines(reader).length, readTokens(reader)[1]?.uses]).to.deep.equal([1, 1])
    expect(world.refused(joining(2, { tokenId: tokenId(2) }), 'UNAUTHENTICATED')).to.include('used up')
    world.refused(joining(2, { name: 'm1' }), 'ALREADY_EXISTS')
  })

  it("refuse another machine's address, a wildcard, and loopback among routable machines (server rule 6)", () => {
    world.ok(joining(1, { host: 'one.example.com' }))
    world.refused(joining(2, { host: 'ONE.example.com' }), 'ALREADY_EXISTS')
    for (const host of ['0.0.0.0', '::', '127.0.0.1', 'localhost', '::1', 'a b']) {
      world.refused(joining(2, { host }), 'INVALID_ARGUMENT')
    }
    world.ok(joining(2, { host: 'one.example.com', port: 7500 }))
    world.refused(renewal(2, 'one.example.com'), 'ALREADY_EXISTS')
  })

  it('give a witness no storage node and no gateway, from cluster version 7', () => {
    const witnessToken = { ...token(2), role: 'witness' } as const
    expect(world.refused(witnessToken, 'INCOMPATIBLE_VERSION')).to.include('holdfast upgrade')
    world = World.founded(2, 7)
    world.ok({ kind: 'importAuthority', ...authority })
    world.ok(witnessToken)
    world.refused(joining(1, { tokenId: tokenId(2), storageIds: ['n1'] }), 'PERMISSION_DENIED')
    world.ok(joining(1, { tokenId: tokenId(2) }))
    expect(machine()).to.deep.include({ role: 'witness', storageIds: [] })
    expect([machine().gatewayId, certifiedNodes(reader, machine())]).to.deep.equal([undefined, []])
  })

  it('never give a node id twice', () => {
    world.ok(joining(1, { name: 'n1' }))
    expect(machine()).to.deep.include({ storageIds: ['n1-2'], gatewayId: 'n1' })
    expect(unusedNodeId(reader, 'storage', 'n1')).to.equal('n1-3')
    world.ok({ kind: 'revokeCertificate', role: 'meta', node: 'n1' })
    expect(unusedNodeId(reader, 'meta', 'n1', ['n1-2'])).to.equal('n1-3')
    expect(unusedNodeId(reader, 'meta', 'x'.repeat(63), ['x'.repeat(63)])).to.equal(`${'x'.repeat(61)}-2`)
  })

  it('take over nodes with their zone, but no removed node and not those of two machines', () => {
    world.ok(joining(1, { storageIds: ['n1', 'unknown'], metaId: 'old' }))
    expect(machine()).to.deep.include({ zone: 'z1', storageIds: ['n1', 'unknown'], lostMember: false })
    world.ok(joining(2))
    world.refused(joining(3, { storageIds: ['n1', 'm2'] }), 'CONDITION_FAILED')
    world.ok({ kind: 'remove', node: 'n2', disk: 0 })
    expect(world.refused(joining(3, { storageIds: ['n2'] }), 'CONDITION_FAILED')).to.include('node activate n2')
  })

  it('revoke the certificates of a replaced key, and start the new ones afterwards', () => {
    world.ok(joining(1, { metaId: 'old' }))
    world.refused(joining(2, { storageIds: ['m1'] }), 'CONFLICT')
    world.ok(joining(2, { storageIds: ['m1'], replacesKey: keyOf(1) }))
    expect(machine()).to.deep.include({ name: 'm1', publicKey: keyOf(2), lostMember: true })
    expect(certifiedNodes(reader, machine()).map(({ role }) => role)).to.deep.equal(['storage', 'gateway'])
    expect(revokedMsOf(reader, { role: 'meta', id: 'old' })).to.equal(world.nowMs)
    expect(machine().issuedMs).to.equal(world.nowMs + 1000)
    world.refused(renewal(1), 'PERMISSION_DENIED')
    world.refused(joining(1, { name: 'other' }), 'PERMISSION_DENIED')
    // These certificates start in the future, and a revocation must still reject them.
    world.ok({ kind: 'revokeCertificate', role: 'storage', node: 'm1' })
    expect(revokedMsOf(reader, { role: 'storage', id: 'm1' })).to.equal(machine().issuedMs)
  })

  it("renew at the entry's time, and not after a revocation even if the time is set back (server rule 7)", () => {
    world.ok(joining(1))
    world.nowMs += 40_500
    world.ok(renewal(1))
    expect(machine().issuedMs).to.equal(world.nowMs - 500)
    world.ok({ kind: 'revokeCertificate', role: 'gateway', node: 'm1' })
    world.refused(renewal(1), 'PERMISSION_DENIED')
    world.nowMs = 5000
    world.ok({ kind: 'setTime', setsBack: true, record: noHold })
    world.refused(renewal(1), 'PERMISSION_DENIED')
    world.refused(renewal(9), 'NOT_FOUND')
  })

  it('revoke a certificate that was issued before the time was set back', () => {
    world.ok(joining(1))
    const { issuedMs } = machine()
    world.nowMs = 5000
    world.ok({ kind: 'setTime', setsBack: true, record: noHold })
    world.ok(renewal(1))
    world.ok(renewal(1))
    expect(machine().issuedMs).to.equal(5000)
    world.ok(joining(2, { storageIds: ['m1'], replacesKey: keyOf(1) }))
    expect(machine().issuedMs).to.equal(6000)
    world.ok({ kind: 'revokeCertificate', role: 'storage', node: 'm1' })
    expect(revokedMsOf(reader, { role: 'storage', id: 'm1' })).to.equal(issuedMs)
  })

  it('give a removed storage node no certificate until it is activated', () => {
    world.ok(joining(1))
    world.register('m1', [id(0xe1)])
    world.ok({ kind: 'remove', node: 'm1', disk: 0 })
    expect(certifiedNodes(reader, machine()).map(({ role }) => role)).to.deep.equal(['gateway'])
    expect(isRenewalDue(reader, machine(), 60_000, world.nowMs)).to.equal(false)
    world.ok({ kind: 'setMode', node: 'm1', mode: 'active' })
    expect(isRenewalDue(reader, machine(), 60_000, world.nowMs)).to.equal(true)
    world.ok(renewal(1))
    expect(isRenewalDue(reader, machine(), 60_000, world.nowMs)).to.equal(false)
  })

  it('are due at 50 to 60 % of the lifetime, or if they start in the future', () => {
    world.ok(joining(1))
    const dueAfter = (key: number): number => renewalMs({ ...machine(), publicKey: keyOf(key) }, 1000) - world.nowMs
    expect([dueAfter(0), dueAfter(255)]).to.deep.equal([500, 599])
    const isDue = (afterMs: number): boolean => isRenewalDue(reader, machine(), 60_000, world.nowMs + afterMs)
    expect([-60_000, 0, 29_000, 36_000].map(isDue)).to.deep.equal([true, false, false, true])
  })

  it('keep a bounded table of tokens, and drop only one that has ended', () => {
    const { tokensMax } = enrollmentLimits
    for (let number = 2; number <= tokensMax; number++) world.ok(token(number))
    world.ok(token(1))
    world.refused({ ...token(1), secretHash: new Uint8Array(32).fill(1) }, 'ALREADY_EXISTS')
    world.refused(token(999), 'QUOTA_EXCEEDED')
    world.ok({ kind: 'revokeToken', id: tokenId(7) })
    world.ok(token(999))
    expect(readTokens(reader).map((one) => one.id))
      .to.have.length(tokensMax)
      .and.not.include(tokenId(7))
  })

  it('void all tokens at a recovery (server rule 13)', () => {
    world.ok({ kind: 'recovered', incarnation: 2 })
    world.refused(joining(1), 'UNAUTHENTICATED')
    world.ok(token(2))
    expect(readTokens(reader).map((one) => one.id)).to.deep.equal([tokenId(2)])
  })
})
