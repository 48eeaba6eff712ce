skip 'security.impersonation.enabled' 'it needs a KDC'
