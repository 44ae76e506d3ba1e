/** Network cuts between real processes. The tests check the outcome; bench/endpoint.ts measures the times. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { CutName } from '../../support/endpoint/cuts/cuts.ts'
import { createBucket, type CutOptions, observeCut } from '../../support/endpoint/cuts/observe.ts'
import { Rack, rackRequirements } from '../../support/endpoint/cuts/rack.ts'
import { HoldfastOnRack, type RackOptions } from '../../support/endpoint/cuts/rack-store.ts'
import { requires } from '../../support/requires.ts'

const limitMs = 30_000

function describeCuts(
  title: string,
  options: RackOptions & Pick<CutOptions, 'mode' | 'isIdle'>,
  cases: readonly (readonly [name: CutName, reason?: RegExp])[],
): void {
  requires(...rackRequirements()).describe(`long: ${title}`, () => {
    const rack = new Rack()
    const store = new HoldfastOnRack(rack, options)
    let directory = ''
    before(async () => {
      directory = mkdtempSync(join(tmpdir(), 'holdfast-cuts-'))
      await rack.start()
      await store.start(directory)
      await createBucket(rack, store)
    })
    after(async () => {
      await rack.stop()
      rmSync(directory, { recursive: true, force: true })
    })
    for (const [name, reason] of cases) {
      it(`${name} takes ${reason ? 'one gateway out until it is healed' : 'no gateway out'}`, async () => {
        const result = await observeCut(rack, store, name, { ...options, holdMs: 3000, limitMs, reason })
        expect(result).to.deep.include({ falseFailures: [], lost: 0 })
        expect(result.stallMs ?? 0, 'the other gateways write during the cut').to.be.below(limitMs - 3000)
        if (reason) expect(result.reason).to.match(reason)
      })
    }
  })
}

describeCuts('dropped packets in a secure cluster under load', { isSecure: true, mode: 'drop', isIdle: false }, [
  ['gateway-no-leader', /does not reach the meta leader/],
  ['gateway-no-storage', /reaches no storage node/],
  ['all-gateways-one-storage'],
  ['leader-storage-ports', /too few storage nodes to write/],
  ['isolated-leader', /majority of the meta nodes/],
])

describeCuts(
  'refused connections of idle gateways with workers',
  { gatewayFlags: ['--workers', '2'], mode: 'refuse', isIdle: true },
  [
    ['gateway-no-meta', /majority of the meta nodes/],
    ['gateway-one-storage', /too few storage nodes to write/],
    ['election'],
  ],
)
