/** A revocation must leave the meta nodes a quorum. */

import { expect } from 'chai'
import type { MachineRecord } from '../../../src/core/meta/machines/schema.ts'
import { checkQuorumSurvives } from '../../../src/meta/enrollment/revocation.ts'

/** Revokes the gateway of `a`. Each machine has a voter with its name. */
function revoking(names: readonly string[], { down = '', revoked = '', isSolo = false } = {}): () => void {
  const machines = names.map((name) => {
    const nodes = { storageIds: [name], gatewayId: name, member: { id: name } }
    return { name, ...nodes, isRevoked: name === revoked } as unknown as MachineRecord
  })
  const members = names.map((id) => ({ id, role: 'voter', downMs: id === down ? 1 : undefined, zone: 'z' }) as const)
  return () => checkQuorumSurvives(machines, members, { role: 'gateway', id: 'a' }, isSolo)
}

describe("the revocation of a machine's certificate", () => {
  it('needs a majority of all voters among the others', () => {
    expect(revoking(['a', 'b'])).to.throw('three meta members')
    expect(revoking(['a', 'b', 'c'], { down: 'b' })).to.throw('bring back or remove b')
    expect(revoking(['a', 'b', 'c'], { revoked: 'c' })).to.throw('bring back or remove c')
    expect(revoking(['a', 'b', 'c'], { down: 'a' })).to.not.throw()
    expect(revoking(['b'])).to.not.throw()
    expect(revoking(['a', 'b', 'w'], { isSolo: true })).to.throw('both servers have the newest metadata')
  })
})
