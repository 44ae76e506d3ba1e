/** Assembles MinIO's admin API for a gateway. */

import { createKeyDerivation } from '../../drivers/digests/key-derivation.ts'
import type { GatewayAccess } from '../../gateway/access/gateway-access.ts'
import { CallerCluster } from '../../gateway/minio-admin/cluster.ts'
import { MinioAdmin } from '../../gateway/minio-admin/service.ts'
import type { DeriveKey } from '../../ports/compute/key-derivation.ts'
import type { MemberAddresses } from '../../sdk/meta/member-addresses.ts'
import { createNodeNet } from '../compose.ts'
import type { ServiceEnv } from '../service/service-env.ts'

/** A connection with a key acts as that key's user. The gateway's certificate only vouches for the client's address. */
export function createMinioAdmin(
  { env, clientSecurity }: Pick<ServiceEnv, 'env' | 'clientSecurity'>,
  { meta, members, access }: { meta: readonly string[]; members: MemberAddresses; access: GatewayAccess },
  deriveKey: DeriveKey = createKeyDerivation(),
): MinioAdmin {
  return new MinioAdmin({
    access,
    deriveKey,
    entropy: env.entropy,
    connect: (credentials, relayed, signal) => {
      const net = createNodeNet(env.log, clientSecurity && { ...clientSecurity, credentials, relayed })
      return new CallerCluster({ ...env, net }, meta, members, signal)
    },
  })
}
