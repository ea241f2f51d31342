import { expect, it } from 'vitest'
import { defaultNameClaim, nameClaimWarning } from './login-claims.ts'

const ENTRA = 'https://login.microsoftonline.com/tenant/v2.0'
const OTHER = 'https://id.example.com'

it('Entra names people by their object id, unless the cluster uses another claim there', () => {
  expect(defaultNameClaim(OTHER, undefined)).toBe('email')
  expect(defaultNameClaim(ENTRA, undefined)).toBe('oid')
  expect(defaultNameClaim('https://sts.windows.net/tenant/', { url: OTHER, nameClaim: 'email' })).toBe('oid')
  expect(defaultNameClaim(ENTRA, { url: ENTRA, nameClaim: 'email' })).toBe('email')
})

it('a claim that can change in Entra gets a warning', () => {
  expect(nameClaimWarning({ url: ENTRA, nameClaim: 'email' })).toContain('--name-claim oid')
  expect(nameClaimWarning({ url: ENTRA, nameClaim: 'oid' })).toBeUndefined()
  expect(nameClaimWarning({ url: OTHER, nameClaim: 'email' })).toBeUndefined()
})
