/** Shares parsed policies between keys: thousands of them may have the same few groups and scopes. */

import { type Grant, isBuiltInPolicy } from '../../../model/access/rules.ts'
import { builtInPolicy, grantPolicy, parseStoredPolicy } from '../built-in.ts'
import type { Policy } from '../policy.ts'

const charactersMax = 4 * 1024 * 1024
/** Even a short text becomes several objects. */
const entryCharacters = 256

export class ParsedPolicies {
  readonly #known = new Map<string, Policy>()
  #characters = 0

  named(name: string, document: string): Policy {
    if (isBuiltInPolicy(name)) return builtInPolicy(name)
    return this.#once(`policy\n${name}\n${document}`, () => parseStoredPolicy(name, document))
  }

  grant(grant: Grant): Policy {
    return this.#once(`${grant.level}\n${grant.bucket}\n${grant.prefix}`, () => grantPolicy(grant))
  }

  /** Undefined for a key without a scope. An empty or unreadable one denies everything. */
  scope(document: string | undefined): Policy | undefined {
    return document === undefined ? undefined : this.named("the key's policy", document)
  }

  #once(text: string, parse: () => Policy): Policy {
    const known = this.#known.get(text)
    if (known !== undefined) return known
    if (this.#characters > charactersMax) {
      this.#known.clear()
      this.#characters = 0
    }
    const policy = parse()
    this.#known.set(text, policy)
    this.#characters += text.length + entryCharacters
    return policy
  }
}
