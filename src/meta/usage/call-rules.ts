/** The guard's rules for the calls of usage and request limits. Their handlers leave out what the caller may not see. */

import { checkBucketOrVolumes } from '../../model/names.ts'
import type { holdfast } from '../../wire/messages.ts'
import { asGateway, type Need, onCluster, onListing } from '../access/rights.ts'

function bucketNeeds({ name }: holdfast.v1.NameRequest): Need[] {
  if (name === '') return []
  checkBucketOrVolumes(name)
  return [onListing(name, '')]
}

export const usageRules = {
  bucketUsage: { needs: bucketNeeds, showsRights: true },
  userUsage: { showsRights: true },
  // Its row names no cluster action, so that reports stay out of the audit log.
  reportUsage: { needs: (): Need[] => [{ ...onCluster('holdfast:ManageAccess'), otherwise: asGateway }] },
  reportDownloads: {},
  setRequestLimit: {
    subject: ({ user, requestsPerSecond }: holdfast.v1.RequestLimit): string => `user/${user} ${requestsPerSecond}`,
  },
  listRequestLimits: {},
  listRefusals: {},
} as const
