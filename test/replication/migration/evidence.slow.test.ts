/** Migrations from sources whose listing of versions is incomplete or wrong (migration rule 9). */

import { expect } from 'chai'
import { gapDefects } from '../../../src/sim/migration/listings.ts'
import { failureOf, onRig } from './rig.ts'

describe('the evidence that a migration is complete', () => {
  for (const [name, defect] of Object.entries(gapDefects)) {
    it(
      `finds every version in a listing with ${name}`,
      onRig(async (rig) => {
        rig.put('b')
        await rig.pass()
        for (const key of 'aabbbbbbccd') rig.put(key, key, { modifiedMs: 1000 })
        rig.source.delete('c')
        rig.s3.pageSize = 4
        rig.defect = defect
        expect(await rig.verify()).to.have.length(12)
        expect(await rig.pass()).to.include({ copied: 12, keys: 4, parked: 0 })
        const { equal, evidence } = await rig.finish()
        expect([equal, evidence?.canHideKeys]).to.deep.equal([true, true])
        await rig.checkEqual()
      }),
    )
  }

  it(
    'copies a current version that no listing of versions shows',
    onRig(async (rig) => {
      rig.put('a', 'old')
      rig.put('a', 'newer', { modifiedMs: 1234 })
      rig.put('b', 'newer')
      rig.defect = {
        answer: (xml) => xml.replaceAll(/<Version>.*?<\/Version>/g, (one) => (one.includes('<Size>5<') ? '' : one)),
      }
      expect(await rig.pass()).to.include({ copied: 3, recovered: 2 })
      await rig.finish()
      await rig.checkEqual()
    }),
  )

  it(
    'does not call a key equal whose delete marker is not listed',
    onRig(async (rig) => {
      rig.put('a')
      rig.source.delete('a')
      rig.defect = { answer: (xml) => xml.replace(/<DeleteMarker>.*<\/DeleteMarker>/, '') }
      expect(await rig.pass()).to.include({ copied: 1, parked: 1 })
      expect(await rig.parked()).to.include('serves another one or none')
      expect(await rig.verify()).to.deep.equal(['content a'])
      expect(await failureOf(rig.finish())).to.include('--skip-parked')
    }),
  )

  it(
    'finishes against a higher count only on request, and then does not report equality',
    onRig(async (rig) => {
      rig.put('a')
      rig.source.delete('a')
      rig.defect = { count: 2 }
      await rig.pass()
      expect((await rig.status()).evidence?.count).to.deep.equal({
        unit: 'versions',
        counted: 2,
        listed: 1,
        verdict: 'higher',
      })
      expect(await failureOf(rig.finish(true))).to.match(/counts 2 versions, but lists 1.*--ignore-count/)
      expect((await rig.finish(false, true)).equal).to.equal(false)
    }),
  )

  it(
    'compares stored checksums',
    onRig(async (rig) => {
      const headers = { 'x-amz-checksum-crc32': '6Le+Qw==' }
      rig.put('a', 'a', { headers })
      await rig.pass()
      expect(await rig.verify()).to.deep.equal([])
      headers['x-amz-checksum-crc32'] = 'AAAAAA=='
      expect(await rig.verify()).to.deep.equal(['metadata a'])
    }),
  )
})
