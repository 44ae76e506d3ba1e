/** What an operator learns of a failed proof. */

import { expect } from 'chai'
import type { ErasureKernel } from '../../../../src/ports/compute/erasure-kernel.ts'
import type { Env } from '../../../../src/ports/env.ts'
import { TaskRegistry } from '../../../../src/telemetry/task-registry.ts'
import { bucket } from '../../../support/stripes.ts'
import { MiB, onCoded, simdKernel } from './kit.ts'

describe('a failed proof of parity', () => {
  it("is a finding that names the writer's machine, also after later stripes were right", () => {
    let isFaulty = true
    const results: unknown[] = []
    const erasureKernel: ErasureKernel = {
      addProducts: (target, sources, factors) => {
        simdKernel.addProducts(target, sources, factors)
        if (isFaulty) target[777] = (target[777] as number) ^ (factors[0] as number)
      },
    }
    const ofGateway = (env: Env): Env => {
      const count: Env['metrics']['count'] = (name, _by, labels) =>
        void (name === 'holdfast_put_stripes_total' && results.push(labels?.['result']))
      const metrics = Object.assign(Object.create(env.metrics) as Env['metrics'], { count })
      // The kit fails a test that logs an error.
      const log = { ...env.log, error: () => undefined }
      return { ...env, erasureKernel, log, metrics, tasks: new TaskRegistry(env.clock) }
    }
    return onCoded({ env: (env, host) => (host === 'gateway' ? ofGateway(env) : env) }, async (cluster, store) => {
      const gateway = cluster.client('gateway', {
        chunkBytes: 4 * MiB,
        process: () => ({ kind: 'gateway', id: 'g1', machine: 'alpha' }),
      })
      await gateway.put(bucket, 'a', cluster.content(MiB))
      isFaulty = false
      await cluster.sleep(70_000)
      await gateway.put(bucket, 'b', cluster.content(MiB))
      await cluster.sleep(200_000)
      const { codes } = await store.admin.status()
      expect(codes.find(({ code }) => code === 'TASK_FAILING')?.summary).to.match(
        /"prove parity" of gateway g1 on machine alpha .*test the memory/,
      )
      expect(results).to.eql(['given-up', 'written'])
    })()
  })
})
