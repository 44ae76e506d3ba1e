/** A secure simulated cluster that can lose chosen replies to a client. */

import { expect } from 'chai'
import { newestVersion } from '../../../src/model/version.ts'
import type { Env } from '../../../src/ports/env.ts'
import type { NetClient } from '../../../src/ports/net.ts'
import type { EnrollmentDriver } from '../../../src/ports/security/enrollment.ts'
import type { SimProcess } from '../../../src/sim/world/clock.ts'
import { simEntropy } from '../../../src/sim/world/sinks.ts'
import { RingCluster } from '../../meta/keys/kit.ts'
import { type ChooseLoss, losingReplies } from '../../support/clients/lost-replies.ts'

/** No machine joins here, so certificates are only stored. */
const enrollment = { checkAuthority: (authority) => authority, hashOf: (_cert) => 'ab'.repeat(32) } as EnrollmentDriver

export class LossyCluster extends RingCluster {
  readonly #name: string

  constructor(name: string, mode: 'required' | 'permissive' = 'required') {
    super(mode, 3)
    this.#name = name
  }

  override env(host: SimProcess): Env {
    const env = super.env(host)
    const entropy = simEntropy(this.random.fork(`${this.#name} ${host.id} ${host.incarnation}`))
    return { ...env, entropy, security: env.security && { ...env.security, enrollment } }
  }

  async startAt(version: number = newestVersion, storages = 3): Promise<void> {
    const starting = this.start(storages)
    // A cluster is founded with the newest version that all its members report.
    const nodes = this.metas.map(({ node }) => node!)
    for (const node of nodes) {
      const status = node.status.bind(node)
      node.status = () => ({ ...status(), peers: status().peers.map((peer) => ({ ...peer, versionMax: version })) })
    }
    this.admin = await starting
    for (const node of nodes) Reflect.deleteProperty(node, 'status')
    expect((await this.run(this.admin.admin.version.status())).version).to.equal(version)
  }

  lossy(net: NetClient, choose: ChooseLoss): NetClient {
    return losingReplies(net, choose, () => this.#restartLeader())
  }

  #restartLeader(): void {
    const { leader } = this
    leader?.crash()
    leader?.start()
  }
}
