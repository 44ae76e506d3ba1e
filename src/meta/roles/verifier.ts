/** Finds the role for a web identity token, and verifies the token against it (identity rule 8). */

import { checkValidity, meetsConditions, notAdmitted, valuesOf } from '../../core/auth/web-identity/claims.ts'
import { type RoleHead, roleKeys, roleRecord } from '../../core/meta/roles/schema.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { checkedToken, invalidToken, roleLimits } from '../../model/roles/rules.ts'
import { checkedRole, type StoredRoleSettings } from '../../model/roles/settings.ts'
import type { Clock } from '../../ports/clock.ts'
import type { WebIdentityDriver } from '../../ports/security/web-identity.ts'
import type { MetaPoints } from '../state/queries.ts'
import { IssuerKeys, type Trust } from './issuer-keys.ts'

interface Role extends RoleHead {
  readonly settings: StoredRoleSettings
  readonly userNumber: number
  readonly keys: IssuerKeys
}

export interface Verified {
  readonly role: Role
  readonly subject: string
  readonly claims: Readonly<Record<string, unknown>>
}

export class TokenVerifier {
  readonly #clock: Clock
  readonly #driver: WebIdentityDriver
  readonly #points: MetaPoints
  readonly #roles = new WeakMap<RoleHead, Role>()
  /** Roles with the same issuer and CA share their fetches. */
  readonly #issuers = new Map<string, IssuerKeys>()

  constructor(clock: Clock, driver: WebIdentityDriver, points: MetaPoints) {
    this.#clock = clock
    this.#driver = driver
    this.#points = points
  }

  /** Without `name`, the token's issuer and audience must select one role. */
  async verify(given: string, name: string | undefined): Promise<Verified> {
    const token = checkedToken(given)
    const claims = await this.#driver.decode(token)
    const ofIssuer = this.#points.roles().filter(({ issuer }) => issuer === claims['iss'])
    const audiences = valuesOf(claims, 'aud')
    const ofAudience = ofIssuer.filter(({ audience }) => audiences.includes(audience))
    // Another role stands in for a missing one, so that a forged token does not show which roles exist.
    const head = ofIssuer.find((one) => one.name === name) ?? ofAudience[0] ?? ofIssuer[0]
    const role = head && this.#load(head)
    if (role === undefined) {
      throw invalidToken(`has the issuer ${quote(valuesOf(claims, 'iss').join(' '))}, which no role names`)
    }
    if (!(await role.keys.haveSigned(token))) throw invalidToken('has a signature that matches no key of its issuer')
    const subject = checkValidity(claims, role.audience, this.#clock.wallMs())
    if (name === undefined && ofAudience.length > 1) {
      throw new StoreError('INVALID_ARGUMENT', "several roles have the token's issuer and audience: name one of them")
    }
    const wanted = name ?? role.name
    if (wanted !== role.name || !meetsConditions(role.settings, claims)) throw notAdmitted(wanted, subject)
    return { role, subject, claims }
  }

  #load(head: RoleHead): Role | undefined {
    if (this.#roles.has(head)) return this.#roles.get(head)
    const record = this.#points.records.get(roleKeys.role(head.name), roleRecord)
    if (record === undefined) return undefined
    // A setting of a later version is refused here, instead of being ignored.
    const settings = checkedRole(JSON.parse(record.settings))
    const role = { ...head, settings, userNumber: record.userNumber, keys: this.#keysOf(settings) }
    this.#roles.set(head, role)
    return role
  }

  #keysOf(trust: Trust): IssuerKeys {
    const id = JSON.stringify([trust.issuer, trust.ca, trust.keySet])
    if (this.#issuers.size > roleLimits.rolesMax) this.#issuers.clear()
    const keys = this.#issuers.get(id) ?? new IssuerKeys(this.#clock, this.#driver, trust)
    this.#issuers.set(id, keys)
    return keys
  }
}
