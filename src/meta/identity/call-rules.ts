/** What the guard must know about the calls for groups, keys and sessions. No subject holds a secret or a token. */

import { minioAccessVersion, versionOfKey } from '../../model/access/rules.ts'
import type { holdfast } from '../../wire/messages.ts'
import { asGateway, type Need, onCluster, type Rights, selfService } from '../access/rights.ts'

type Named = { readonly name: string }

/** A long or unusual id may be a secret in the wrong field. It is logged only if a reply shows that it is an id. */
export function keySubject(id: string | undefined, reply: unknown): string {
  return `key/${id !== undefined && (reply !== undefined || versionOfKey(id) < minioAccessVersion) ? id : '?'}`
}

const manage = onCluster('holdfast:ManageAccess')
const read = onCluster('holdfast:ReadAccess')
const switched = (disabled: boolean): string => (disabled ? 'disable' : 'enable')
/** Requests are not validated yet, and the log cuts a long subject anyway. */
const listed = (kind: string, names: readonly string[]): string[] =>
  names.slice(0, 128).map((name) => `${kind}/${name}`)

/** Another user's key and an unknown id get the same denial. */
function onKey(id: string, rights: Rights | undefined, own: Need, otherwise: Need): Need[] {
  return [rights?.ownsKey(id) === true ? { ...own, otherwise } : otherwise]
}

function groupSubject({ name, addUsers, removeUsers, attach, detach, grants }: holdfast.v1.ChangeGroupRequest): string {
  return [
    `group/${name}`,
    ...listed('+policy', attach),
    ...listed('-policy', detach),
    ...grants.slice(0, 128).map(({ level, bucket, prefix }) => `${level} ${bucket}/${prefix}`),
    ...listed('+user', addUsers),
    ...listed('-user', removeUsers),
  ].join(' ')
}

export const identityRules = {
  addUser: {
    subject: ({ name, key, policies, groups }: holdfast.v1.AddUserRequest, reply?: unknown) =>
      [
        `user/${name}`,
        ...(key ? [keySubject(key.id, reply)] : []),
        ...listed('policy', policies),
        ...listed('group', groups),
      ].join(' '),
  },
  setUserDisabled: {
    subject: ({ name, disabled }: holdfast.v1.SetDisabledRequest) => `user/${name} ${switched(disabled)}`,
  },
  addKey: {
    needs: ({ user }: holdfast.v1.AddKeyRequest) => [user === '' ? selfService('admin:CreateServiceAccount') : manage],
    subject: ({ user, policy }: holdfast.v1.AddKeyRequest, reply?: holdfast.v1.ListKeysReply.$Properties) =>
      `user/${reply?.user ?? (user || '?')} ${keySubject(reply?.keys?.[0]?.id, reply)}${policy ? ' scoped' : ''}`,
  },
  listKeys: {
    needs: ({ user, childrenOf }: holdfast.v1.ListKeysRequest, _nowMs: number, rights?: Rights) => {
      const own = selfService('admin:ListServiceAccounts')
      if (childrenOf !== '') return onKey(childrenOf, rights, own, read)
      return [user === '' || user === rights?.user?.name ? { ...own, otherwise: read } : read]
    },
    readsOnly: true,
  },
  revokeKey: {
    needs: ({ id }: holdfast.v1.RevokeKeyRequest, _nowMs: number, rights?: Rights) =>
      onKey(id, rights, selfService('admin:RemoveServiceAccount'), manage),
    subject: ({ id, keepChildren }: holdfast.v1.RevokeKeyRequest, reply?: unknown) =>
      keySubject(id, reply) + (keepChildren ? ' keep-children' : ''),
  },
  setKeyDisabled: {
    needs: ({ name }: Named, _nowMs: number, rights?: Rights) =>
      onKey(name, rights, selfService('admin:UpdateServiceAccount'), manage),
    subject: ({ name, disabled, keepChildren }: holdfast.v1.SetDisabledRequest, reply?: unknown) =>
      `${keySubject(name, reply)} ${switched(disabled)}${keepChildren ? ' keep-children' : ''}`,
  },
  createGroup: { subject: groupSubject },
  changeGroup: { subject: groupSubject },
  deleteGroup: { subject: ({ name }: Named) => `group/${name}` },
  listGroups: {},
  assumeRole: {
    needs: ({ client }: holdfast.v1.AssumeRoleRequest) => [client ? asGateway : selfService('sts:AssumeRole')],
    // Without the new id, so that repeats are coalesced and no user can flood the log. Each use names its parent.
    subject: ({ client }: holdfast.v1.AssumeRoleRequest, reply?: unknown) =>
      client ? keySubject(client.key?.id, reply) : '*',
    isAudited: true,
    readsOnly: true,
  },
  getLimitedKey: {
    subject: ({ id }: holdfast.v1.KeyReference, reply?: unknown) => keySubject(id, reply),
    readsOnly: true,
    isAudited: true,
  },
  getAccessEpoch: {},
} as const
