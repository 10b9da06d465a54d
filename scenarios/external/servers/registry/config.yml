version: 0.1
storage: { filesystem: { rootdirectory: /story/data } }
http: { addr: ":5000" }
