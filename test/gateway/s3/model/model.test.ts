/** Holds the gateway and its manual against the S3 service model. A newer AWS SDK fails it until its additions are classified. */

import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { silentLog } from '../../../support/fakes/sinks.ts'
import { useGateway } from '../../../support/s3/gateway.ts'
import { outcome } from '../objects/kit.ts'
import {
  emptyReads,
  offered,
  otherServices,
  refusals,
  storedMembers,
  storedValues,
  withoutEffect,
  working,
} from './classification.ts'
import { canProbe, probe } from './probes.ts'
import { type ModelOperation, modelOperations, type Place, placesOf } from './service-model.ts'

const refused = refusals.flatMap(([, items]) => items)
const accepted = [...storedMembers, ...storedValues, ...withoutEffect]
const classified = [...working, ...accepted, ...refused]

const places = modelOperations
  .filter(({ name }) => offered.includes(name))
  .flatMap((operation) => placesOf(operation, (item) => refused.includes(item) || storedMembers.includes(item)))

function isAt(item: string, place: Place): boolean {
  return item === place.item || (item.startsWith('*.') && place.item === place.operation + item.slice(1))
}

describe('the S3 service model', () => {
  const kit = useGateway({ log: silentLog })
  let Bucket = ''
  before(async () => {
    Bucket = await kit.bucket({ ObjectLockEnabledForBucket: true })
    await kit.send({ method: 'PUT', path: `/${Bucket}/k`, body: 'x' })
  })

  const outcomeOf = async ({ method, uri }: ModelOperation): Promise<string> =>
    outcome(await kit.send({ method, path: `/${Bucket}${uri.replace('{Key+}', 'k')}` }))

  async function expectAnswers(items: readonly string[], answer: RegExp): Promise<void> {
    const client = kit.client('main', { requestChecksumCalculation: 'WHEN_REQUIRED' })
    for (const item of items) {
      const probed = places.filter((place) => isAt(item, place) && canProbe(place))
      expect(probed.length, `requests with ${item}`).to.be.above(0)
      for (const place of probed) {
        expect(await probe(kit, client, Bucket, place), `${place.operation} with ${item}`).to.match(answer)
      }
    }
  }

  it('has no member or enum value that is not classified exactly once', () => {
    const open = places.filter((place) => classified.filter((item) => isAt(item, place)).length !== 1)
    expect([...new Set(open.map(({ item }) => item))]).to.deep.equal([])
  })

  it('has everything that is classified', () => {
    expect(classified.filter((item) => !places.some((place) => isAt(item, place)))).to.deep.equal([])
    expect(modelOperations.map(({ name }) => name)).to.include.members([...offered, ...emptyReads, ...otherServices])
  })

  it('has no other operation that the gateway takes for one of its own', async () => {
    const known = [...offered, ...emptyReads, ...otherServices]
    const others = modelOperations.filter(({ name }) => !known.includes(name))
    expect(others.map(({ name }) => name)).to.include.members(['GetPart', 'PutBucketWebsite'])
    for (const operation of others) {
      const uri = operation.name === 'GetPart' ? `${operation.uri}&uploadId=1&partNumber=1` : operation.uri
      expect(await outcomeOf({ ...operation, uri }), operation.name).to.equal('501 NotImplemented')
    }
    expect((await kit.send({ path: `/${Bucket}/k?part=2` })).text).to.equal('x')
  })

  it('has reads of settings that are never configured', async () => {
    for (const operation of modelOperations.filter(({ name }) => emptyReads.includes(name))) {
      expect(await outcomeOf(operation), operation.name).to.match(/^(200|404 \w+)$/)
    }
    const { text } = await kit.send({ path: `/${Bucket}?default-storage-class` })
    expect(text).to.include('<DefaultStorageClass>STANDARD<')
  })

  it('has members and values that are accepted although they have no effect', () =>
    expectAnswers(accepted, /^accepted$/))

  it('has members and values that are refused with their cause', async () => {
    for (const [answer, items] of refusals) await expectAnswers(items, answer)
  })

  it('has nothing that does not work and is missing from the manual', () => {
    const manual = readFileSync('docs/operating/s3-compatibility.md', 'utf8')
    // The manual names an event by its family.
    const names = [...accepted, ...refused].map((item) => item.replace(/^.*?[.=]/, '').replace(/^(s3:\w+).*/, '$1'))
    expect(names.filter((name) => !manual.includes(`\`${name}\``))).to.deep.equal([])
  })
})
