/** What a member repairs and issues before its nodes start. */

import { expect } from 'chai'
import { toHex } from '../../../src/base/bytes.ts'
import { dayMs } from '../../../src/drivers/tls/issue.ts'
import { loadMaterial } from '../../../src/drivers/tls/material.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { Enrollment } from '../../../src/server/enrollment/enrollment.ts'
import { enrolledMember, type TestMember } from './kit.ts'

describe('a member that starts', () => {
  let member: TestMember
  beforeEach(async () => (member = await enrolledMember()))

  /** Checks the files as the node does. */
  function load(role: string, ca = member.texts.get('certs/ca.pem')): ReturnType<typeof loadMaterial> {
    const [cert, key] = ['pem', 'key'].map((extension) => member.texts.get(`certs/${role}-a.${extension}`))
    return loadMaterial({ ca, cert, key }, { nowMs: member.clock.wallMs() })
  }

  it('has valid certificates by any clock, which keep their time of issue and fit the first CA file', async () => {
    const [firstMs, firstCa] = [member.clock.wallMs(), member.texts.get('certs/ca.pem')]
    for (const days of [400, -0.1, 0, 9000, -19_000, 0]) {
      member.clock.wallOffsetMs = days * dayMs
      await Enrollment.open(member.env)
      for (const role of ['meta', 'storage']) {
        const { issuedMs, notBeforeMs } = (await load(role)).own!.identity
        expect(issuedMs ?? notBeforeMs).to.equal(firstMs)
      }
    }
    await load('meta', firstCa)
    const [renewed, first, ...more] = member.files.readTrusted()
    expect([renewed?.renews, more]).to.eql([first?.hash, []])
  })

  it('rebuilds any one file that is missing, empty or has a flipped bit', async () => {
    const { texts, env, files } = member
    const [intact, record] = [new Map(texts), files.read()]
    // The leader replaces the certificate of a storage node.
    for (const [name, text] of [...intact].filter(([one]) => one !== 'certs/storage-a.pem')) {
      const flips = Array.from({ length: 20 }, (_, i) => Math.floor((i * (text.length - 1)) / 19)).map(
        (at) => text.slice(0, at) + String.fromCharCode(text.charCodeAt(at) ^ 1) + text.slice(at + 1),
      )
      for (const damaged of [undefined, '', ...flips]) {
        texts.clear()
        for (const entry of intact) texts.set(...entry)
        if (damaged === undefined) texts.delete(name)
        else texts.set(name, damaged)
        await Enrollment.open(env)
        expect(files.read(), name).to.eql(record)
        if (name === 'certs/meta-a.pem') await load('meta')
        else expect(texts.get(name)?.trim(), `${name}: ${damaged}`).to.equal(text.trim())
      }
    }
  })

  it('keeps a master key that its record does not know, which may be newer', async () => {
    const keys = [member.texts.get('master.key')?.trim(), 'cd'.repeat(32)]
    member.texts.set('master.key', keys[1]!)
    await Enrollment.open(member.env)
    expect(member.files.readMasterKeys().map(toHex)).to.eql(keys)
  })

  it('keeps a CA file that the operator has replaced, and repairs it from then on', async () => {
    const both = (await enrolledMember()).files.readCa() + member.files.readCa()
    for (const text of [both, both.replace('BEGIN', 'BEGIO')]) {
      member.texts.set('certs/ca.pem', text)
      await Enrollment.open(member.env)
      expect(member.texts.get('certs/ca.pem')).to.equal(both)
    }
  })

  it('adds the copies that release 0.4.0 did not keep, and starts without them on a full disk', async () => {
    const { texts, env, files } = member
    const names = [...texts.keys()]
    texts.set('machine.json', JSON.stringify({ format: 1, ...files.read(), copies: undefined }))
    for (const name of names) if (/copy|master\.key\./.test(name)) texts.delete(name)
    const full = { ...env.directory, write: () => Promise.reject(new StoreError('IO', 'ENOSPC')) }
    expect((await Enrollment.open({ ...env, directory: full }))?.assignment.name).to.equal('a')
    await Enrollment.open(env)
    expect([...texts.keys()]).to.have.members(names)
  })
})
