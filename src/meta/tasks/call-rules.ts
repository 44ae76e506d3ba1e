/** The guard's rules for the calls about background tasks. */

import { volumesBucket } from '../../model/names.ts'
import type { holdfast } from '../../wire/messages.ts'
import { type Need, onCluster, onKey } from '../access/rights.ts'

export const taskRules = {
  listTasks: {},
  // Its row names no cluster action, so that reports stay out of the audit log.
  reportTasks: {
    needs: ({ kind }: holdfast.v1.ProcessTasks): Need[] => [
      {
        ...onCluster('holdfast:RunJobs'),
        otherwise: kind === 'nbd' ? onKey('s3:PutObject', volumesBucket, '') : undefined,
      },
    ],
  },
} as const
