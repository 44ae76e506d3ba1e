/** The crash procedures that write a disk's identity. */

import type { Procedure } from './crash-driver.ts'

const small = 900
const cluster = 'c'.repeat(32)

export const identityProcedures: readonly Procedure[] = [
  {
    name: 'a new disk: identity and index (rule 3)',
    run: (life) => life.open().then(() => life.adopt(cluster, 1)),
  },
  {
    name: 'a disk that learns of a new incarnation of its cluster (rule 3)',
    prepare: async (life) => {
      await life.adopt(cluster, 1)
      await life.put(1, small)
    },
    run: async (life) => {
      await life.adopt(cluster, 4)
      await life.put(2, small)
      await life.close()
      await life.open()
      await life.adopt(cluster, 5)
    },
  },
]
