/** How a machine finds its own new address, and whom it believes about those of the others. */

import { expect } from 'chai'
import { decodeHints, encodeHints } from '../../../src/server/enrollment/hints.ts'
import { type AddressFacts, successorsOf } from '../../../src/server/enrollment/own-address.ts'
import { enrolledMember, type TestMember } from './kit.ts'

describe('the successor of an address', () => {
  function facts(own: string[], ownBefore?: string[], hinted?: string): AddressFacts {
    return { own, ownBefore, hinted, isAbsent: (host) => !own.includes(host) }
  }

  it('is the address that is new, or the one that leads to --join', () => {
    for (const source of ['chosen', 'listen', 'advertise'] as const) {
      expect(successorsOf('old', source, facts(['public', 'new'], ['public', 'old']))).to.eql(['new'])
      expect(successorsOf('old', source, facts(['public', 'new'], undefined, 'new'))).to.eql(['new'])
      expect(successorsOf('old', source, facts(['old', 'new'], ['old'], 'new'))).to.eql([])
    }
  })

  it('is never on a network that --listen had left out, and never replaces the address of a NAT', () => {
    expect(successorsOf('old', 'listen', facts(['public'], ['public', 'old']))).to.eql([])
    expect(successorsOf('nat', 'advertise', facts(['new'], ['old'], 'new'))).to.eql([])
    expect(successorsOf('nat', 'advertise', facts(['new']))).to.eql([])
  })
})

describe('hints about the addresses of members', () => {
  function hintsOf({ files }: TestMember, signer = files.readKey()): string {
    return encodeHints(signer, files.readCertificate({ role: 'storage', id: 'a' }, files.readKey())!, ['m1:7400'])
  }

  it('count only if a machine of the cluster has signed them', async () => {
    const [own, other] = [await enrolledMember(), await enrolledMember()]
    const decode = (text: string): unknown => decodeHints(own.env.pki, own.files.readTrusted(), text)
    expect(decode(hintsOf(own))).to.eql(['m1:7400'])
    const wrong = [hintsOf(other), hintsOf(own, other.files.readKey()), hintsOf(own).replace('m1:', 'm2:'), '{}', '']
    for (const text of wrong) expect(decode(text), text).to.equal(undefined)
  })
})
