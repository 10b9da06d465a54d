x-python: &python
  image: ${PYTHON_IMAGE:-python:3-slim}
  volumes: [./app:/app:ro]
  restart: unless-stopped

services:
  api:
    <<: *python
    command: python3 -u /app/api.py
    volumes: [./app:/app:ro, orders:/data]
    ports: ["8000:8000"]
  worker:
    <<: *python
    command: python3 -u /app/worker.py
  payments-mock:
    <<: *python
    command: python3 -u /app/payments.py

volumes:
  orders:
