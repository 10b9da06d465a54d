x-member: &member
  image: example/etcd
  healthcheck:
    test: wget -q -O /dev/null http://localhost:2379/health

x-cluster: &cluster
  ETCD_INITIAL_CLUSTER: db1=http://db1:2380,db2=http://db2:2380,db3=http://db3:2380
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_DATA_DIR: /data
  ETCD_UNSAFE_NO_FSYNC: ${NO_FSYNC:-false}

services:
  db1:
    <<: *member
    command: --name db1 --initial-advertise-peer-urls http://db1:2380 --advertise-client-urls http://db1:2379
    environment: *cluster
    volumes: [data1:/data]
  db2:
    <<: *member
    command: --name db2 --initial-advertise-peer-urls http://db2:2380 --advertise-client-urls http://db2:2379
    environment: *cluster
    volumes: [data2:/data]
  db3:
    <<: *member
    command: --name db3 --initial-advertise-peer-urls http://db3:2380 --advertise-client-urls http://db3:2379
    environment: *cluster
    volumes: [data3:/data]

volumes: { data1: {}, data2: {}, data3: {} }
