/** `mc admin policy`, with the route that older clients use for `policy set`. */

import { fromUtf8 } from '../../base/bytes.ts'
import { type Json, readJson } from '../../core/auth/json.ts'
import { accessLimits, isBuiltInPolicy, policyNotFound } from '../../model/access/rules.ts'
import { quote } from '../../model/names.ts'
import type { S3Response } from '../s3/call.ts'
import { type Call, type CallerCluster, unlessMissing } from './cluster.ts'
import { cannedPolicies, isInDialect, lacksRights, shownDocument, storedDocument } from './documents.ts'
import { checked, jsonResponse, refuse } from './errors.ts'
import { shownPolicy, storedPolicy, storedUser } from './names.ts'
import { type AdminRequest, type Route, type Routes, toManage, toRead } from './request.ts'

const readsAtOnce = 64

interface Holder {
  readonly name: string
  readonly isGroup: boolean
}

function noPolicy(name: string): never {
  return refuse('XMinioAdminNoSuchPolicy', policyNotFound(name).message)
}

async function createPolicy(request: AdminRequest): Promise<undefined> {
  const { cluster, body } = request
  const name = storedPolicy(request.parameter('name'))
  const text = fromUtf8(body) ?? refuse('XMinioMalformedIAMPolicy', 'The policy is not in UTF-8.')
  const given = checked('XMinioMalformedIAMPolicy', () => readJson(text))
  const document = await storedDocument(cluster, given, accessLimits.policyBytesMax)
  const before = await cluster.findPolicy(name)
  // Its users must not get the rights of a namesake.
  if (before !== undefined && !isInDialect(before)) {
    const advice = 'use another name, or change it with "holdfast policy put NAME FILE"'
    refuse('XMinioIAMActionNotAllowed', `Policy ${quote(name)} exists, and is not in MinIO's dialect: ${advice}.`)
  }
  await cluster.call('putPolicy', { name, document })
}

async function describePolicy(request: AdminRequest): Promise<S3Response> {
  const name = request.parameter('name')
  const stored = await request.cluster.findPolicy(storedPolicy(name))
  const Policy = stored === undefined ? (cannedPolicies.get(name) ?? noPolicy(name)) : shownDocument(stored)
  return jsonResponse(request.parameter('v') === '2' ? { PolicyName: name, Policy } : Policy)
}

async function listPolicies({ cluster }: AdminRequest): Promise<S3Response> {
  const { policies } = await cluster.call('listPolicies', {})
  const names = policies.flatMap(({ name, builtIn }) => (builtIn === true ? [] : [name]))
  const all = new Map<string, Json>(cannedPolicies)
  const read = async (name: string): Promise<void> => {
    const stored = await cluster.findPolicy(name)
    if (stored !== undefined) all.set(shownPolicy(name), shownDocument(stored))
  }
  while (names.length > 0) await Promise.all(names.splice(0, readsAtOnce).map(read))
  return jsonResponse(Object.fromEntries(all))
}

async function removePolicy(request: AdminRequest): Promise<undefined> {
  const name = request.parameter('name')
  if (cannedPolicies.has(name)) refuse('XMinioIAMActionNotAllowed', `Policy ${quote(name)} is built in.`)
  await request.cluster.call('deletePolicy', { name: storedPolicy(name) }).catch(unlessMissing)
}

async function isHeldByOthers(cluster: CallerCluster, { name, isGroup }: Holder, policy: string): Promise<boolean> {
  for await (const user of cluster.users())
    if (user.policies.includes(policy) && (isGroup || user.name !== storedUser(name))) return true
  return (await cluster.groups()).some((group) => group.policies.includes(policy) && !(isGroup && group.name === name))
}

/** What must be stored before the policy gives `holder` what it gives in MinIO. Undefined if nothing. */
async function documentToStore(cluster: CallerCluster, holder: Holder, shown: string): Promise<Json | undefined> {
  const name = storedPolicy(shown)
  if (isBuiltInPolicy(name)) return undefined
  const stored = await cluster.findPolicy(name)
  if (stored === undefined) return cannedPolicies.get(shown) ?? noPolicy(shown)
  if (!isInDialect(stored)) {
    const advice = 'use another name, or attach it with "holdfast policy attach POLICY USER"'
    refuse('XMinioIAMActionNotAllowed', `Policy ${quote(name)} is not in MinIO's dialect: ${advice}.`)
  }
  if (!lacksRights(stored)) return undefined
  if (!(await isHeldByOthers(cluster, holder, name))) return shownDocument(stored)
  const advice =
    'to give them to all who have it, save it with "mc admin policy info --policy-file" and create it again'
  return refuse('XMinioIAMActionNotAllowed', `Policy ${quote(name)} was imported without its admin rights: ${advice}.`)
}

async function planPolicies(cluster: CallerCluster, holder: Holder, names: readonly string[]): Promise<Call[]> {
  if (names.length > accessLimits.policiesOfUserMax)
    refuse('XMinioAdminInvalidArgument', `A user or group has at most ${accessLimits.policiesOfUserMax} policies.`)
  const calls: Call[] = []
  for (const shown of names) {
    const given = await documentToStore(cluster, holder, shown)
    if (given === undefined) continue
    const document = await storedDocument(cluster, given, accessLimits.policyBytesMax)
    calls.push({ putPolicy: { name: storedPolicy(shown), document } })
  }
  return calls
}

function callsFor({ name, isGroup }: Holder, attach: string[], detach: string[]): Call[] {
  if (isGroup) {
    // The policies that leave make room for those that come.
    return [{ detach }, { attach }].flatMap((part) =>
      (part.attach ?? part.detach).length === 0 ? [] : [{ changeGroup: { name, ...part } }],
    )
  }
  const user = storedUser(name)
  return [
    ...detach.map((policy) => ({ attachPolicy: { user, policy, detach: true } })),
    ...attach.map((policy) => ({ attachPolicy: { user, policy } })),
  ]
}

/** Resolves to the names that were attached or detached. A repeat changes nothing, and succeeds. */
async function changePolicies(
  cluster: CallerCluster,
  holder: Holder,
  how: 'attach' | 'detach' | 'set',
  names: readonly string[],
): Promise<string[]> {
  let changed: string[] = []
  await cluster.change(async () => {
    const { policies: held } = await (holder.isGroup
      ? cluster.group(holder.name)
      : cluster.user(storedUser(holder.name)))
    const stored = names.map(storedPolicy)
    if (how === 'detach') {
      // A caller who detaches `readwrite` must not leave Holdfast's policy of that name behind.
      const meant = (name: string): string[] =>
        held.filter((one) => one === storedPolicy(name) || (isBuiltInPolicy(one) && one === name))
      changed = names.filter((name) => meant(name).length > 0)
      return callsFor(holder, [], [...new Set(names.flatMap(meant))])
    }
    changed = names.filter((name) => !held.includes(storedPolicy(name)))
    const replaced = how === 'set' ? held.filter((one) => !stored.includes(one)) : []
    return [...(await planPolicies(cluster, holder, names)), ...callsFor(holder, stored, replaced)]
  })
  return changed
}

function association(how: 'attach' | 'detach'): Route {
  const run = async (request: AdminRequest): Promise<S3Response> => {
    const fields = await request.decrypted()
    const [user, group, names] = [fields.text('user'), fields.text('group'), fields.texts('policies')]
    if ((user === '') === (group === '') || names.length === 0)
      refuse('XMinioAdminInvalidArgument', 'Give at least one policy, and either a user or a group.')
    const changed = await changePolicies(request.cluster, { name: user || group, isGroup: group !== '' }, how, names)
    const field = how === 'attach' ? 'policiesAttached' : 'policiesDetached'
    const updatedAt = new Date(request.call.nowMs).toISOString()
    return request.encrypted(changed.length === 0 ? {} : { [field]: changed, updatedAt })
  }
  const attempt = (): Call => ({ attachPolicy: { detach: how === 'detach' } })
  return { name: 'AttachDetachPolicyBuiltin', needs: toManage, attempt, run }
}

async function setPolicies(request: AdminRequest): Promise<undefined> {
  const holder = { name: request.parameter('userOrGroup'), isGroup: request.parameter('isGroup') === 'true' }
  const names = request.parameter('policyName').split(',')
  await changePolicies(request.cluster, holder, 'set', [...new Set(names.map((one) => one.trim()))].filter(Boolean))
}

const named = (request: AdminRequest): { name: string } => ({ name: request.parameter('name') })

export const policyRoutes: Routes = {
  'PUT add-canned-policy': {
    name: 'AddCannedPolicy',
    needs: toManage,
    attempt: (request) => ({ putPolicy: named(request) }),
    run: createPolicy,
  },
  'GET info-canned-policy': {
    name: 'InfoCannedPolicy',
    needs: toRead,
    attempt: (request) => ({ getPolicy: named(request) }),
    run: describePolicy,
  },
  'GET list-canned-policies': {
    name: 'ListCannedPolicies',
    needs: toRead,
    attempt: () => ({ listPolicies: {} }),
    run: listPolicies,
  },
  'DELETE remove-canned-policy': {
    name: 'RemoveCannedPolicy',
    needs: toManage,
    attempt: (request) => ({ deletePolicy: named(request) }),
    codes: { CONDITION_FAILED: 'XMinioIAMPolicyInUse' },
    run: removePolicy,
  },
  'POST idp/builtin/policy/attach': association('attach'),
  'POST idp/builtin/policy/detach': association('detach'),
  'PUT set-user-or-group-policy': {
    name: 'SetPolicyForUserOrGroup',
    needs: toManage,
    attempt: (request) => ({
      attachPolicy: { user: request.parameter('userOrGroup'), policy: request.parameter('policyName') },
    }),
    run: setPolicies,
  },
}
