/** An OpenID Connect provider, for the authorization code flow with PKCE. Errors are lines for the login page. */

/** The values that tie the two halves of one login together. */
export interface LoginAttempt {
  readonly redirectUri: string
  readonly state: string
  readonly nonce: string
  readonly verifier: string
}

export interface LoginProvider {
  /** Where the browser logs in. Rejects with UNAVAILABLE if the provider does not answer now. */
  authorizationUrl(attempt: LoginAttempt): Promise<string>
  /**
   * Redeems the code in the callback's query for an ID token, whose signature the caller must have verified. Rejects with
   * UNAUTHENTICATED or UNAVAILABLE.
   */
  idToken(attempt: LoginAttempt, callback: URLSearchParams): Promise<string>
}
